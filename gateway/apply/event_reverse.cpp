#include "gateway/apply/event_reverse.hpp"

#include "actors/records/members.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/store/change_history.hpp"
#include "actors/store/deletion_events.hpp"
#include "gateway/apply/resource_actions.hpp"
#include "gateway/apply/resource_trail.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/resource_kinds.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

struct power_reverse {
  std::string_view event, action, from, to;
};
constexpr power_reverse power_reverses[] = {{"instance-started", "stop", "running", "stopped"},
                                            {"instance-stopped", "start", "stopped", "running"},
                                            {"instance-shutdown", "start", "stopped", "running"},
                                            {"instance-paused", "unfreeze", "frozen", "running"},
                                            {"instance-resumed", "freeze", "running", "frozen"}};

tl::unexpected<error> irreversible(const std::string& why) { return fail(fault::unsupported, why); }

std::string shown_value(const field_path& path, const nlohmann::json& value) {
  if (value.is_null()) return "unset";
  return is_secret_value(path, value) ? redacted_value : dump_json(value);
}

// A deleted resource is created again, so it is the resources around it that must be the same.
outcome<void> check_same_subject(const revert_session& session, const resource_ref& of, schema::Event::Reader event) {
  bool is_deleted = view(event.getAction()).ends_with("-deleted");
  if (!is_resource_type(of.type) || (is_deleted ? of.has_data() : !TRY(session.find(of)))) return {};
  const auto& db = session.with.db;
  bool is_in_project = is_in_same_project(db.read(), of, event);
  if (is_in_project && is_same_since(db, is_deleted ? of.collection() : of, event.getSeq())) return {};
  return fail(fault::precondition, is_deleted ? "Its project or parent was deleted or renamed since the event"
                                              : "It is another one of the same name");
}

// Gives `of` the name that the event's resource has now.
outcome<void> find_subject(const revert_session& session, resource_ref& of, schema::Event::Reader event) {
  auto action = view(event.getAction());
  if (action.ends_with("-deleted") && session.recreates_parent_of(of)) return {};
  if (of.id.empty() || action.ends_with("-deleted")) return check_same_subject(session, of, event);
  if (TRY(session.find(of))) return {};
  auto now = of;
  if (auto records = session.with.db.read(); auto found = record_with_id(records, of.id)) {
    auto address = address_of_record(*found, records.get(found->first, found->second).value_or(""));
    std::tie(now.project, now.path) = std::tie(address.project, address.path);
  }
  bool is_renamed = TRY(session.find(now)).has_value();
  // The user may mistake the event for one about the resource that has the name now.
  if (TRY(session.find({of.type, of.project, of.path})))
    return fail(fault::precondition,
                "It is another one of the same name" + (is_renamed ? "; the event is about " + now.url() : ""));
  if (is_renamed && !action.ends_with("-renamed") && (session.force || !action.ends_with("-created"))) {
    of = now;
    return {};
  }
  if (!is_renamed || action.ends_with("-renamed")) return {};
  return fail(fault::precondition, "It is " + now.url() + " now; force the revert to delete it all the same");
}

outcome<planned_changes> revert_by_trash(const revert_session& session, const resource_ref& of) {
  planned_change out{.action = "create", .of = of, .to_trash = true};
  if (!of.id.empty() && record_with_id(session.with.db.read(), of.id))
    return fail(fault::already_exists, "It exists again");
  for (auto entries = all_trash(session.with.db.read()); const auto& entry : entries)
    entry.read([&](schema::TrashEntry::Reader e) {
      if (view(e.getResourceId()) == of.id && view(e.getName()) == of.name() &&
          e.getReason() == schema::TrashEntry::Reason::DELETED)
        out.from_trash = e.getId();
    });
  if (out.from_trash.empty()) return irreversible("Its data was deleted; restore it from a backup");
  TRY(session.validate(restore_request_of(out)));
  return planned_changes{out};
}

// A move to another project is announced as a creation and a deletion, in one commit.
bool is_move_between_projects(const snapshot& records, schema::Event::Reader created) {
  auto next = load<schema::Event>(records, table::events, event_key(created.getSeq() + 1));
  return next && next->read([&](schema::Event::Reader e) {
    return view(e.getAction()) == "instance-deleted" && e.getOperation() == created.getOperation();
  });
}

outcome<void> check_not_redacted(const field_changes& changes) {
  for (const auto& one : changes)
    if (one.is_redacted && !one.before.is_null())
      return irreversible("The old value of " + field_name(one.path) + " is secret or too long, and was not recorded");
  return {};
}

// A redacted value cannot be compared, and the revert would unset its successor for good.
outcome<void> check_secrets_unchanged(const revert_session& session, const resource_ref& of, uint64_t event,
                                      const field_changes& reverse) {
  if (std::ranges::none_of(reverse, &field_change::is_redacted)) return {};
  auto updated = fields_updated_since(session.with.db, of, event);
  for (const auto& one : reverse)
    if (one.is_redacted && updated.contains(one.path))
      return fail(fault::precondition, field_name(one.path) + " has changed again; force the revert to unset it");
  return {};
}

/// What is left of the reverse: a field that has its old value again needs no change.
outcome<field_changes> remaining_reverse(const field_changes& changes, const nlohmann::json& live, bool force) {
  field_changes out;
  for (auto one : reversed(changes)) {
    auto now = value_at(fields_of(live, one.path[0]), one.path);
    if (now == one.after && !(one.is_redacted && one.after.is_null() && live.contains("secrets"))) continue;
    if (now != one.before && !one.is_redacted && !force)
      return fail(fault::precondition, field_name(one.path) + " has changed again and is " +
                                           shown_value(one.path, now) +
                                           " now; revert the later change first, or force the revert");
    if (!one.is_redacted) one.before = now;
    if (one.is_redacted && live.contains("secrets")) one.after = ""; // a sink keeps a secret that a PUT omits
    out.push_back(std::move(one));
  }
  return out;
}

outcome<planned_changes> revert_update(const revert_session& session, resource_ref of, schema::Event::Reader event,
                                       bool force) {
  auto changes = to_changes(event.getChanges());
  if (changes.empty()) return irreversible("The event records no old values");
  TRY(check_not_redacted(changes));
  if (std::ranges::any_of(changes, &field_change::is_member_only))
    of.target = find_member(session.with.db.read(), event.getOrigin()).value_or(member_facts{}).name;
  auto live = TRY(session.find(of));
  if (!live) return fail(fault::not_found, "It no longer exists");
  auto reverse = TRY(remaining_reverse(changes, live->metadata, force));
  if (reverse.empty()) return planned_changes{};
  if (!force) TRY(check_secrets_unchanged(session, of, event.getSeq(), reverse));
  auto request = update_request(of, *live, reverse);
  if (!of.path.starts_with("/1.0/cluster/")) TRY(session.validate(request));
  return planned_changes{{.action = "update", .of = of, .changes = reverse, .body = request.body, .overwrites = force}};
}

outcome<planned_changes> revert_creation(const revert_session& session, const resource_ref& of,
                                         schema::Event::Reader event, bool force) {
  auto live = TRY(session.find(of));
  if (!live) return planned_changes{};
  if (is_move_between_projects(session.with.db.read(), event))
    return irreversible("It was moved here from another project; move it back instead");
  auto changes = to_changes(event.getChanges());
  auto created = std::ranges::find(changes, field_path{"created_at"}, &field_change::path);
  if (of.has_data() && created == changes.end())
    return irreversible("The event does not identify it beyond its name; delete it directly");
  if (created != changes.end() && created->after != live->metadata["created_at"])
    return fail(fault::precondition, "It is another one of the same name");
  if (!of.has_data() && find_resource_kind(of.type) != nullptr) {
    auto reverse = TRY(remaining_reverse(changes, live->metadata, force));
    if (!force) TRY(check_secrets_unchanged(session, of, event.getSeq(), reverse));
  }
  return planned_changes{
      {.action = "delete", .of = of, .created_at = created == changes.end() ? "" : created->after.get<std::string>()}};
}

outcome<planned_changes> revert_deletion(const revert_session& session, const resource_ref& of,
                                         schema::Event::Reader event, bool force) {
  if (of.has_data()) return revert_by_trash(session, of);
  const auto* kind = find_resource_kind(of.type);
  if (kind == nullptr) return irreversible("The history does not hold all that is needed to create it again");
  auto changes = to_changes(event.getChanges());
  if (changes.empty() && !event.hasChanges() && of.type == "network")
    return irreversible("The event records no old values");
  TRY(check_not_redacted(changes));
  if (TRY(session.find({of.type, of.project, of.path}))) return fail(fault::already_exists, "It exists again");
  auto is_loss = [](const field_change& one) { return one.path[0] == deleted_with_field; };
  if (auto lost = std::ranges::find_if(changes, is_loss); lost != changes.end() && !force)
    return irreversible("The history does not hold the " + lost->path.back() + " that were deleted with it (" +
                        dump_json(lost->before) + "); force the revert to create it without them");
  std::erase_if(changes, is_loss);
  nlohmann::json body{{kind->name_field, of.name()}};
  for (const auto& one : changes)
    if (!one.is_member_only) set_field(body, one.path, one.before);
  if (of.type == "project") // a create turns on the features that it does not name
    for (std::string feature : {"images", "profiles", "storage.volumes", "storage.buckets"})
      body["config"].emplace("features." + feature, "false");
  TRY(session.validate({"POST", of.collection().url(), body}));
  return planned_changes{{"create", of, reversed(changes), body}};
}

// Of a default profile whose deletion has this number. Its project's deletion follows, and notes the loss.
bool had_settings(const snapshot& records, uint64_t seq) {
  while (auto next = load<schema::Event>(records, table::events, event_key(++seq))) {
    if (next->read([&](auto e) { return is_cascaded_deletion(records, e); })) continue;
    auto changes = next->read([](auto e) { return to_changes(e.getChanges()); });
    return std::ranges::count(changes, field_path{deleted_with_field, "profiles"}, &field_change::path) > 0;
  }
  return true;
}

// It comes back with its parent, or not at all.
outcome<planned_changes> revert_cascaded_deletion(const revert_session& session, const resource_ref& of, uint64_t seq) {
  bool is_default_profile = of.type == "profile" && of.name() == "default";
  if (is_default_profile && had_settings(session.with.db.read(), seq))
    return irreversible("It was deleted with its project, and the history does not hold its config and devices");
  if (TRY(session.find(is_default_profile ? resource_ref{of.type, of.project, of.path} : of))) return planned_changes{};
  return irreversible("It was deleted with its parent, and has no history of its own; revert that deletion");
}

outcome<planned_changes> revert_rename(const revert_session& session, const resource_ref& of,
                                       schema::Event::Reader event) {
  auto changes = reversed(to_changes(event.getChanges()));
  if (changes.empty()) return irreversible("The event records no old name");
  if (!TRY(session.find(of))) return fail(fault::not_found, "It no longer exists under this name");
  nlohmann::json body{{of.type == "cluster_member" ? "server_name" : "name", changes.front().after}};
  if (!of.path.starts_with("/1.0/cluster/")) TRY(session.validate({"POST", of.url(), body}));
  return planned_changes{{"rename", of, changes, body}};
}

outcome<planned_changes> revert_power(const revert_session& session, const resource_ref& of, const power_reverse& row) {
  auto live = TRY(session.find(of));
  if (!live) return fail(fault::not_found, "It no longer exists");
  auto now = power_state_of(live->metadata);
  for (const auto& one : session.earlier) // the apply has restarted it
    if (one.action == "stop" && one.of.key() == of.key()) now = "stopped";
  if (now == row.to) return planned_changes{};
  if (now != row.from && row.action != "stop") return fail(fault::precondition, "It is " + now + " now");
  if (row.action == "stop" && live->metadata.value("ephemeral", false))
    return irreversible("It is ephemeral, so a stop would delete it");
  return planned_changes{{std::string{row.action}, of, {{{"state"}, now, row.to}}}};
}

outcome<planned_changes> revert_event(const revert_session& session, const resource_ref& of,
                                      schema::Event::Reader event, bool force) {
  auto action = view(event.getAction());
  for (const auto& row : power_reverses)
    if (row.event == action) return revert_power(session, of, row);
  if (action.ends_with("-updated")) return revert_update(session, of, event, force);
  if (action.ends_with("-renamed")) return revert_rename(session, of, event);
  if (action.ends_with("-created") && is_resource_type(of.type)) return revert_creation(session, of, event, force);
  if (is_cascaded_deletion(session.with.db.read(), event)) return revert_cascaded_deletion(session, of, event.getSeq());
  if (action.ends_with("-deleted") && !action.ends_with("-file-deleted"))
    return revert_deletion(session, of, event, force);
  return irreversible("An event of the type " + std::string{action} + " cannot be reverted");
}

} // namespace

outcome<planned_changes> reverse_of_event(const revert_session& session, schema::Event::Reader event) {
  auto of = subject_of_event(event);
  auto changes =
      find_subject(session, of, event).and_then([&] { return revert_event(session, of, event, session.force); });
  return changes ? changes : failure_of(of, changes.error());
}

} // namespace troupe
