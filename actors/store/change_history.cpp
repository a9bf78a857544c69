#include "actors/store/change_history.hpp"

#include "actors/records/member_parts.hpp"
#include "actors/records/resource_tables.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/certificate.capnp.h"
#include "messages/identity.capnp.h"
#include "messages/json.hpp"
#include "messages/json_plan.hpp"
#include "messages/json_text.hpp"
#include "messages/sink.capnp.h"
#include "messages/volume_snapshot.capnp.h"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr size_t history_value_max = 64 << 10, history_event_max = 256 << 10; // bytes

struct tracked_table {
  table where;
  capnp::StructSchema schema;
  std::string fields;
  const resource_kind* kind = nullptr;
};

std::vector<tracked_table> find_tracked_tables() {
  using capnp::Schema;
  std::vector<tracked_table> out{
      {table::instances, Schema::from<schema::InstanceSpec>(),
       "config created_at description devices ephemeral profiles type"},
      {table::snapshots, Schema::from<schema::SnapshotSpec>(), "created_at expires_at"},
      {table::images, Schema::from<schema::ImageSpec>(), "auto_update expires_at profiles properties public"},
      {table::aliases, Schema::from<schema::ImageAliasEntry>(), "description target"},
      {table::pools, Schema::from<schema::PoolSpec>(), "config description driver"},
      {table::own_pools, Schema::from<schema::PoolSpec>(), "config"},
      {table::own_networks, Schema::from<schema::NetworkSpec>(), "config"},
      {table::custom_volumes, Schema::from<schema::VolumeSpec>(), "config content_type created_at description"},
      {table::volume_snapshots, Schema::from<schema::VolumeSnapshotSpec>(), "created_at description expires_at"},
      {table::certificates, Schema::from<schema::Certificate>(), "name projects restricted type"},
      {table::identities, Schema::from<schema::Identity>(), "groups name"},
      {table::members, Schema::from<schema::MemberSpec>(), "config description failure_domain groups"},
      {table::member_groups, Schema::from<schema::MemberGroup>(), "config description"}};
  for (const auto& kind : resource_kinds())
    out.push_back(
        {table_of(kind), hooks_of(kind).spec, std::string{kind.fields} + " type target_network target_project", &kind});
  return out;
}

const tracked_table* tracking_of(table where) {
  static const auto all = find_tracked_tables();
  auto at = std::ranges::find(all, where, &tracked_table::where);
  return at == all.end() ? nullptr : &*at;
}

/// Each tracked field as JSON, with its name.
std::set<std::string> rendered_fields(const tracked_table& of, const std::optional<std::string>& bytes) {
  std::set<std::string> out;
  if (!bytes) return out;
  message<capnp::AnyPointer>::from_bytes(*bytes).read([&](capnp::AnyPointer::Reader any) {
    auto record = any.getAs<capnp::DynamicStruct>(of.schema);
    for (const auto& field : json_detail::plan_of(of.schema)) {
      std::string shown;
      if (has_word(of.fields, field.name)) json_detail::write_field(shown, record, field);
      if (!shown.empty()) out.insert(std::move(shown));
    }
  });
  return out;
}

/// `fields`: some of its `rendered_fields`.
nlohmann::json record_as_json(const tracked_table& of, std::string_view bytes, const std::set<std::string>& fields) {
  return message<capnp::AnyPointer>::from_bytes(bytes).read([&](capnp::AnyPointer::Reader any) {
    auto record = any.getAs<capnp::DynamicStruct>(of.schema);
    auto out = parse_json('{' + joined(fields, ",") + '}');
    if (of.where == table::members || of.where == table::member_groups) // their schemas show it as a list
      out["config"] = to_map(record.get("config").as<capnp::List<schema::KeyValue>>());
    if (of.where == table::sinks) out["secrets"] = to_map(record.as<schema::SinkSpec>().getSecrets());
    return out;
  });
}

field_changes without_secrets(field_changes changes, const secret_names& more = {}) {
  changes = with_secrets_redacted(std::move(changes), more);
  size_t total = 0;
  for (auto& one : changes) {
    auto size = dump_json(one.before).size() + dump_json(one.after).size();
    if (one.path[0] == "secrets" || size > 2 * history_value_max || total + size > history_event_max)
      redact_change(one);
    else
      total += size;
    if (one.path[0] == "secrets") one.path[0] = "config"; // where a client sets them
  }
  return changes;
}

class history_writer {
public:
  history_writer(const snapshot& records, batch& change) : records_{records}, change_{change} {
    for (size_t i = 0; i < change.events.size(); ++i)
      change.events[i].read([&](schema::Event::Reader event) {
        auto source = view(event.getSource());
        if (!view(event.getAction()).ends_with("-renamed"))
          events_by_path_.emplace(source.substr(0, source.find("?project=")), i);
      });
  }

  void run() {
    std::vector<write> forgotten;
    for (const auto& one : change_.writes) {
      if (one.where == table::config || one.where == table::member_config) note_server_key(one);
      const auto* tracked = tracking_of(one.where);
      if (tracked == nullptr) continue;
      auto before = stored_before(one);
      if (before == one.value) continue;
      auto shared = one.where == table::own_pools      ? table::pools
                    : one.where == table::own_networks ? table::networks
                                                       : one.where;
      auto [type, project, path] = address_of_record({shared, one.key}, one.value ? *one.value : *before);
      note_record(*tracked, type == "project" ? one.key : project, event_about(project, path), before, one.value);
      if (!one.value) note_deleted_child(*tracked, project, path, *before);
      if (auto key = applied_key(project, path); shared == one.where && (!before || !one.value) && is_recorded(key))
        forgotten.push_back(erase(table::counters, key));
    }
    change_.writes.insert(change_.writes.end(), forgotten.begin(), forgotten.end());
    for (size_t i = 0; i < change_.events.size(); ++i) note_rename(i);
    for (const auto& [index, changes] : found_) {
      if (changes.empty()) continue;
      change_.events[index] = changed(change_.events[index], [&list = changes](schema::Event::Builder event) {
        fill(event.initChanges(count(list)), list);
      });
    }
  }

private:
  bool is_recorded(const std::string& key) const {
    constexpr size_t key_max = 511;
    return key.size() <= key_max && records_.get(table::counters, key);
  }

  // A condition is exact even if an earlier change of the record is still on its way to the disk.
  std::optional<std::string> stored_before(const write& one) const {
    auto at = std::ranges::find_if(
        change_.conditions, [&](const condition& each) { return each.where == one.where && each.key == one.key; });
    return at != change_.conditions.end() ? at->value : unchanged(records_, one.where, one.key).value;
  }

  // The event's project is that of the request, which may inherit the resource from the project default.
  std::optional<size_t> event_about(std::string_view project, std::string_view path) const {
    std::optional<size_t> out;
    for (auto [at, end] = events_by_path_.equal_range(path); at != end; ++at)
      if (!out || (is_of_project(at->second, project) && !is_of_project(*out, project))) out = at->second;
    return out;
  }

  bool is_of_project(size_t event, std::string_view project) const {
    return change_.events[event].read([&](auto one) { return view(one.getProject()) == project; });
  }

  secret_names secrets_in(const std::string& project) const {
    auto out = declared_secrets(records_, project);
    for (auto prefix = declared_secret_key(project); const auto& one : change_.writes)
      if (one.where == table::counters && one.key.starts_with(prefix)) out.insert(one.key.substr(prefix.size()));
    return out;
  }

  void note_record(const tracked_table& of, const std::string& project, std::optional<size_t> event,
                   const std::optional<std::string>& before, const std::optional<std::string>& after) {
    if (!event) return;
    auto was = rendered_fields(of, before), is = rendered_fields(of, after);
    std::erase_if(was, [&](const std::string& field) { return is.erase(field) > 0; }); // most are unchanged
    auto fields = [&](const std::optional<std::string>& bytes, const std::set<std::string>& rendered) {
      return bytes ? fields_of(record_as_json(of, *bytes, rendered), of.fields + " secrets") : field_values{};
    };
    bool is_own = of.where == table::own_pools || of.where == table::own_networks;
    for (auto& one : without_secrets(changes_between(fields(before, was), fields(after, is)), secrets_in(project))) {
      one.is_member_only = is_own;
      if (!is_own || is_member_key(of.where == table::own_pools ? table::pools : table::networks, one.path.back()))
        found_[*event].push_back(std::move(one));
    }
  }

  // A zone's records and a project's default profile have no old values of their own when their parent is deleted.
  void note_deleted_child(const tracked_table& of, const std::string& project, const std::string& path,
                          const std::string& before) {
    bool is_profile = path == "/1.0/profiles/default";
    if (of.kind == nullptr || (of.kind->parent.empty() && !is_profile)) return;
    if (is_profile && fields_of(record_as_json(of, before, rendered_fields(of, before)), "config devices").empty())
      return;
    auto parent = is_profile ? "/1.0/projects/" + project : path.substr(0, path.rfind('/', path.rfind('/') - 1));
    auto event = event_about(project, parent);
    if (!event || !change_.events[*event].read([](auto e) { return view(e.getAction()).ends_with("-deleted"); }))
      return;
    auto& changes = found_[*event];
    field_path counted{deleted_with_field, std::string{of.kind->table}};
    auto at = std::ranges::find(changes, counted, &field_change::path);
    if (at == changes.end()) return changes.push_back({counted, 1, nullptr});
    at->before = at->before.get<int>() + 1;
  }

  void note_server_key(const write& one) {
    auto event = event_about("", "/1.0");
    if (!event) return;
    auto fields = [&](const std::optional<std::string>& value) {
      return value ? field_values{{{"config", one.key}, *value}} : field_values{};
    };
    for (auto& each : without_secrets(changes_between(fields(stored_before(one)), fields(one.value)))) {
      each.is_member_only = one.where == table::member_config && is_clustered(records_);
      found_[*event].push_back(std::move(each));
    }
  }

  void note_rename(size_t index) {
    change_.events[index].read([&](schema::Event::Reader event) {
      std::string before{get(to_map(event.getContext()), "old_name")};
      if (before.empty() || !view(event.getAction()).ends_with("-renamed")) return;
      auto path = view(event.getSource()).substr(0, view(event.getSource()).find("?project="));
      std::string after{view(event.getKind()) == "image-alias" ? view(event.getEntity())
                                                               : path.substr(path.rfind('/') + 1)};
      if (before != after) found_[index] = {{{"name"}, before, after}};
    });
  }

  const snapshot& records_;
  batch& change_;
  std::multimap<std::string, size_t, std::less<>> events_by_path_;
  std::map<size_t, field_changes> found_; // by the event's place in the batch
};

// Starts, stops and the events of other members pay nothing.
bool announces_change(const message<schema::Event>& event) {
  return event.read([](schema::Event::Reader e) {
    auto action = view(e.getAction());
    return e.getType() == schema::Event::Type::LIFECYCLE && e.getOrigin() == 0 &&
           has_word("created updated deleted renamed restored rebuilt", action.substr(action.rfind('-') + 1));
  });
}

} // namespace

void add_change_history(const store& db, batch& change) try {
  if (change.writes.empty() || std::ranges::none_of(change.events, announces_change)) return;
  history_writer{db.read(), change}.run();
} catch (const std::exception& broken) {
  log().error("Cannot record the old and new values of a change: {}", broken.what());
}

} // namespace troupe
