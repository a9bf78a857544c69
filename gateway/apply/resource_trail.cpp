#include "gateway/apply/resource_trail.hpp"

#include "actors/messaging/readiness.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/project_homes.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/views/event_scope.hpp"
#include "messages/config_key.hpp"
#include "messages/resource_kinds.hpp"
#include "messages/try.hpp"
#include "persist/origins.hpp"
#include "runtime/awaited.hpp"

namespace troupe {
namespace {

using event_visitor = std::function<bool(const snapshot&, const message<schema::Event>&)>;

/// Visits the events of that type after that number until `visit` returns false. No read view is held for long.
void scan_events(const store& db, schema::Event::Type type, uint64_t after, const event_visitor& visit) {
  constexpr size_t events_per_view = 8192;
  for (size_t seen = events_per_view; seen == events_per_view;) {
    seen = 0;
    auto records = db.read();
    records.scan_from(table::events, event_key(after + 1), [&](std::string_view key, std::string_view bytes) {
      after = event_seq(key);
      auto event = message<schema::Event>::from_bytes(bytes);
      bool is_wanted = event.read([&](auto e) { return e.getType() == type; });
      return (!is_wanted || visit(records, event)) && ++seen < events_per_view;
    });
  }
}

void scan_lifecycle(const store& db, uint64_t after, const event_visitor& visit) {
  scan_events(db, schema::Event::Type::LIFECYCLE, after, visit);
}

/// Whether an operation that matches, as it is now, has had an event after that number.
bool has_operation_since(const store& db, uint64_t after,
                         const std::function<bool(schema::Operation::Reader)>& matches) {
  bool is_found = false;
  scan_events(db, schema::Event::Type::OPERATION, after, [&](const snapshot& records, const auto& event) {
    auto id = event.read([](auto e) { return text(e.getEntity()); });
    auto found = load<schema::Operation>(records, table::operations, id);
    is_found = found && found->read(matches);
    return !is_found;
  });
  return is_found;
}

std::string holding_project(const snapshot& records, const resource_ref& of) {
  if (of.type.starts_with("storage_volume")) return home_of(records, of.project, feature::volumes);
  const auto* kind = find_resource_kind(of.type);
  if (kind == nullptr || !kind->in_project()) return of.project;
  return home_of(records, of.project, feature_named(kind->feature));
}

// The source of a volume's event names the volume's project or, if that is default, the request's. Stored events of
// older releases name both, in that order.
std::string holding_project(const snapshot& records, schema::Event::Reader event, const resource_ref& subject) {
  if (!subject.type.starts_with("storage_volume")) return subject.project;
  constexpr std::string_view mark = "?project=";
  auto query = view(event.getSource()).substr(subject.path.size());
  if (query.empty()) return "default";
  query.remove_prefix(mark.size());
  if (auto second = query.find(mark); second != std::string_view::npos) return std::string{query.substr(0, second)};
  return home_of(records, query, feature::volumes);
}

/// A path that starts with that of each resource that contains this one.
std::string nested_path(const std::string& project, const std::string& path) {
  return project.empty() ? path : "/1.0/projects/" + project + path;
}

class resource_follower {
public:
  explicit resource_follower(std::string path) : path_{std::move(path)} {}

  bool is_at(const std::string& path) const { return deleted_by_ == 0 && !is_replaced_ && path_ == path; }

  void take(const snapshot& records, schema::Event::Reader event) {
    auto action = view(event.getAction()), verb = action.substr(action.rfind('-') + 1);
    if (action == "cluster-member-events-missed") is_replaced_ = true; // it may have been
    if (deleted_by_ != 0) {
      bool is_own_revert = action == "event-reverted" && event.getOriginCursor().size() == 0; // numbers are per member
      if (is_own_revert && view(event.getEntity()) == std::to_string(deleted_by_)) deleted_by_ = 0;
      return;
    }
    if (!has_word("created renamed deleted removed", verb)) return;
    auto subject = subject_of_event(event);
    if (!is_resource_type(subject.type)) return;
    auto path = nested_path(holding_project(records, event, subject), subject.path);
    bool is_alias = subject.type == "image_alias"; // its name may have slashes
    auto concerns = [&](const std::string& one) { return path_ == one || (!is_alias && path_.starts_with(one + '/')); };
    if (verb == "deleted" || verb == "removed") {
      if (concerns(path)) deleted_by_ = event.getSeq();
    } else if (concerns(path)) {
      is_replaced_ = true; // it had left without an event under its own URL, as a volume does to another pool
    } else if (verb == "renamed") {
      auto before = path.substr(0, path.size() - (is_alias ? event.getEntity().size() : subject.name().size()));
      before += get(to_map(event.getContext()), "old_name");
      if (concerns(before)) path_.replace(0, before.size(), path);
    }
  }

private:
  std::string path_;
  uint64_t deleted_by_ = 0; // the number of that event
  bool is_replaced_ = false;
};

} // namespace

resource_ref subject_of_event(schema::Event::Reader event) {
  auto action = view(event.getAction());
  std::string type{action.substr(0, action.rfind('-'))}, path{path_of_source(event)};
  std::ranges::replace(type, '-', '_');
  if (type == "config") type = "server";
  if (type == "auth_group") type = "group";
  auto guard = guard_of_path(view(event.getProject()), path);
  return {type, guard.type == "project" ? "" : guard.project, path, "",
          is_resource_type(type) ? text(event.getResourceId()) : ""};
}

bool is_resource_type(const std::string& type) {
  return resource_ref{type}.has_data() || find_resource_kind(type) != nullptr ||
         has_word("certificate identity image_alias cluster_group cluster_member", type);
}

outcome<void> await_events_of(const services& with, std::vector<member_facts> members) {
  constexpr std::chrono::seconds relay_patience{10};
  std::erase_if(members, [self = own_member(with.db.read())](auto& one) { return one.id == self; });
  std::vector<awaited<outcome<uint64_t>>> counts;
  for (auto& one : members) cluster_door::of(with)->count_events(one.id, counts.emplace_back());
  for (size_t i = 0; i < members.size(); ++i) {
    auto last = TRY(counts[i].get());
    auto have_arrived = [&] { return counted_events(with.db.read(), members[i].id) >= last; };
    if (!with.ready->commits.wait_until(have_arrived, relay_patience))
      return fail(fault::unavailable, "The events of cluster member \"" + members[i].name + "\" have not arrived");
  }
  return {};
}

bool is_same_since(const store& db, const resource_ref& of, uint64_t event) {
  auto path = nested_path(holding_project(db.read(), of), of.path);
  resource_follower follower{path};
  scan_lifecycle(db, event, [&](const snapshot& records, const message<schema::Event>& later) {
    later.read([&](auto e) { follower.take(records, e); });
    return true;
  });
  return follower.is_at(path);
}

std::set<field_path> fields_updated_since(const store& db, const resource_ref& of, uint64_t event) {
  auto project = holding_project(db.read(), of);
  std::set<field_path> out;
  scan_lifecycle(db, event, [&](const snapshot& records, const message<schema::Event>& later) {
    later.read([&](schema::Event::Reader e) {
      if (!view(e.getAction()).ends_with("-updated")) return;
      if (of.id.empty() ? path_of_source(e) != of.path || holding_project(records, e, subject_of_event(e)) != project
                        : view(e.getResourceId()) != of.id)
        return;
      for (auto one : e.getChanges()) out.insert(to_vector(one.getPath()));
    });
    return true;
  });
  return out;
}

bool is_used_by_others_since(const store& db, const resource_ref& of, uint64_t event, std::string_view operation) {
  auto path = nested_path(holding_project(db.read(), of), of.path) + '/';
  auto is_use = [&](const snapshot& records, schema::Event::Reader e) {
    if (e.getRequestor().getUsername().size() == 0 || view(e.getAction()).ends_with("-retrieved")) return false;
    if (view(e.getOperation()) == operation || std::ranges::count(to_vector(e.getAncestors()), operation) > 0)
      return false;
    auto subject = subject_of_event(e);
    return (nested_path(holding_project(records, e, subject), subject.path) + '/').starts_with(path);
  };
  bool is_used = false;
  scan_lifecycle(db, event, [&](const snapshot& records, const message<schema::Event>& later) {
    is_used = later.read([&](auto e) { return is_use(records, e); });
    return !is_used;
  });
  auto is_command = [entity = "instance/" + in_project(of.project, of.name())](schema::Operation::Reader op) {
    return view(op.getKind()) == "instance.exec" && view(op.getEntity()) == entity; // it has no lifecycle event
  };
  return is_used || (of.type == "instance" && has_operation_since(db, event, is_command));
}

bool may_have_been_mounted(const services& with, const resource_ref& volume, uint64_t event) {
  if (is_clustered(with.db.read())) {
    auto members = all_members(with.db.read());
    if (!std::ranges::all_of(members, &member_facts::online) || !await_events_of(with, members)) return true;
  }
  auto attaches = [&](const field_change& one) {
    if (one.path[0] != "devices" || one.path.back() != "source") return false;
    return one.is_redacted ||
           (one.after.is_string() && (one.after.get<std::string>() + '/').starts_with(volume.name() + '/'));
  };
  bool is_attached = false, may_run = false;
  scan_lifecycle(with.db, event, [&](const snapshot&, const message<schema::Event>& later) {
    later.read([&](schema::Event::Reader e) {
      is_attached = is_attached || std::ranges::any_of(to_changes(e.getChanges()), attaches);
      may_run |= has_word("instance-started instance-restarted instance-updated profile-updated", view(e.getAction()));
    });
    return !is_attached || !may_run;
  });
  return is_attached && may_run;
}

bool is_superseded_since(const store& db, uint64_t event, std::string_view operation) {
  using state = schema::Operation::State;
  auto own = load<schema::Operation>(db.read(), table::operations, operation);
  if (!own) return false;
  auto entity = own->read([](auto op) { return text(op.getEntity()); });
  return has_operation_since(db, event, [&](schema::Operation::Reader op) {
    return view(op.getEntity()) == entity && view(op.getId()) != operation &&
           (!is_over(op.getState()) || op.getState() == state::SUCCEEDED);
  });
}

bool is_in_same_project(const snapshot& records, const resource_ref& of, schema::Event::Reader event) {
  return holding_project(records, of) == holding_project(records, event, of);
}

std::optional<message<schema::Event>> event_of_request(const store& db, uint64_t since, std::string_view operation,
                                                       std::string_view key, const planned_change& change) {
  std::optional<message<schema::Event>> out;
  auto is_request = [&](auto op) { return view(op.getParent()) == operation && view(op.getRequestId()) == key; };
  scan_lifecycle(db, since, [&](const snapshot& records, const message<schema::Event>& event) {
    event.read([&](schema::Event::Reader e) {
      if (e.getOperation().size() == 0 || !view(e.getAction()).ends_with('-' + change.action + 'd')) return;
      if (subject_of_event(e).type != change.of.type) return;
      auto cause = load<schema::Operation>(records, table::operations, view(e.getOperation()));
      if (cause && cause->read(is_request)) out = event;
    });
    return !out;
  });
  return out;
}

std::map<uint64_t, resource_ref> volumes_created_by(const store& db, uint64_t since, std::string_view operation) {
  std::map<uint64_t, resource_ref> out;
  scan_lifecycle(db, since, [&](const snapshot&, const message<schema::Event>& event) {
    event.read([&](schema::Event::Reader e) {
      if (view(e.getOperation()) == operation && view(e.getAction()) == "storage-volume-created")
        out.emplace(e.getSeq(), subject_of_event(e));
    });
    return true;
  });
  return out;
}

outcome<std::vector<message<schema::Event>>> events_of_operation(const store& db, schema::Event::Reader last) {
  auto id = text(last.getOperation());
  auto own = keys_of(db.read(), table::history, history_prefix("operation", view(last.getProject()), id));
  auto operation = load<schema::Operation>(db.read(), table::operations, id);
  auto oldest = load<schema::Event>(db.read(), table::events, event_key(db.first_seq()));
  if (own.empty() || !operation || (db.first_seq() > 1 && oldest && oldest->read([](auto e) {
        return e.getTime();
      }) > operation->read([](auto op) { return op.getCreatedAt(); })))
    return fail(fault::not_found, "The history no longer has the whole operation");
  if (!is_over(state_of(*operation))) return fail(fault::busy, "The operation has not ended yet");
  std::vector<message<schema::Event>> out;
  // In a cluster, the events of its parts can arrive before its own.
  bool is_relayed = last.getOriginCursor().size() > 0;
  scan_lifecycle(db, is_relayed ? 0 : event_seq(own.front()),
                 [&](const snapshot&, const message<schema::Event>& event) {
                   if (std::ranges::count(event.read([](auto e) { return to_vector(e.getAncestors()); }), id) > 0)
                     out.push_back(event);
                   return true;
                 });
  return out;
}

} // namespace troupe
