#include "gateway/apply/revert_plan.hpp"

#include "actors/events/subscription.hpp"
#include "actors/records/members.hpp"
#include "actors/store/change_history.hpp"
#include "gateway/apply/resource_trail.hpp"
#include "gateway/views/event_scope.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/resource_kinds.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using planned_changes = std::vector<planned_change>;

struct power_reverse {
  std::string_view event, action, from, to;
};
constexpr power_reverse power_reverses[] = {{"instance-started", "stop", "running", "stopped"},
                                            {"instance-stopped", "start", "stopped", "running"},
                                            {"instance-shutdown", "start", "stopped", "running"},
                                            {"instance-paused", "unfreeze", "frozen", "running"},
                                            {"instance-resumed", "freeze", "running", "frozen"}};

outcome<message<schema::Event>> find_event(const api_session& session, const std::string& name) {
  auto seq = parse_number<uint64_t>(name);
  if (!seq) {
    auto cursor = parse_event_cursor(name);
    if (!cursor) return fail(fault::invalid, '"' + name + "\" is neither the number nor the cursor of an event");
    if (cursor->epoch != session.with.db.epoch() || cursor->member != session.with.db.member())
      return fail(fault::invalid, "The cursor is from the event log of another server or cluster member");
    seq = cursor->seq;
  }
  auto event = load<schema::Event>(session.with.db.read(), table::events, event_key(*seq));
  auto is_visible = [&who = session.head.who](schema::Event::Reader e) {
    return may_follow(who, view(e.getProject())) && may_see_changes(who, e);
  };
  if (!event || !event->read(is_visible)) return fail(fault::not_found, "Event not found; it may have expired");
  return *event;
}

tl::unexpected<error> irreversible(const std::string& why) { return fail(fault::unsupported, why); }

std::string shown_value(const field_path& path, const nlohmann::json& value) {
  if (value.is_null()) return "unset";
  return is_secret_value(path, value) ? redacted_value : dump_json(value);
}

// A deleted resource is created again, so it is the resources around it that must be the same.
outcome<void> check_same_subject(const api_session& session, const resource_ref& of, schema::Event::Reader event) {
  bool is_deleted = view(event.getAction()).ends_with("-deleted");
  if (!is_resource_type(of.type) || (is_deleted ? of.has_data() : !TRY(session.find(of)))) return {};
  const auto& db = session.with.db;
  bool is_in_project = is_in_same_project(db.read(), of, event);
  if (is_in_project && is_same_since(db, is_deleted ? of.collection() : of, event.getSeq())) return {};
  return fail(fault::precondition, is_deleted ? "Its project or parent was deleted or renamed since the event"
                                              : "It is another one of the same name");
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
outcome<void> check_secrets_unchanged(const api_session& session, const resource_ref& of, uint64_t event,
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

outcome<planned_changes> revert_update(const api_session& session, resource_ref of, schema::Event::Reader event,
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
  if (!of.path.starts_with("/1.0/cluster/")) TRY(session.dry_run(update_request(of, *live, reverse)));
  return planned_changes{{.action = "update", .of = of, .changes = reverse, .overwrites = force}};
}

outcome<planned_changes> revert_creation(const api_session& session, const resource_ref& of,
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

outcome<planned_changes> revert_deletion(const api_session& session, const resource_ref& of,
                                         schema::Event::Reader event, bool force) {
  if (of.has_data()) return irreversible("Its data was deleted; restore it from a backup");
  const auto* kind = find_resource_kind(of.type);
  if (kind == nullptr) return irreversible("The history does not hold all that is needed to create it again");
  auto changes = to_changes(event.getChanges());
  if (changes.empty() && !event.hasChanges() && of.type == "network")
    return irreversible("The event records no old values");
  TRY(check_not_redacted(changes));
  if (TRY(session.find(of))) return fail(fault::already_exists, "It exists again");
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
  TRY(session.dry_run({"POST", of.collection().url(), body}));
  return planned_changes{{"create", of, reversed(changes), body}};
}

outcome<planned_changes> revert_rename(const api_session& session, const resource_ref& of,
                                       schema::Event::Reader event) {
  auto changes = reversed(to_changes(event.getChanges()));
  if (changes.empty()) return irreversible("The event records no old name");
  if (!TRY(session.find(of))) return fail(fault::not_found, "It no longer exists under this name");
  nlohmann::json body{{of.type == "cluster_member" ? "server_name" : "name", changes.front().after}};
  if (!of.path.starts_with("/1.0/cluster/")) TRY(session.dry_run({"POST", of.url(), body}));
  return planned_changes{{"rename", of, changes, body}};
}

outcome<planned_changes> revert_power(const api_session& session, const resource_ref& of, const power_reverse& row) {
  auto live = TRY(session.find(of));
  if (!live) return fail(fault::not_found, "It no longer exists");
  auto now = power_state_of(live->metadata);
  if (now == row.to) return planned_changes{};
  if (now != row.from && row.action != "stop") return fail(fault::precondition, "It is " + now + " now");
  if (row.action == "stop" && live->metadata.value("ephemeral", false))
    return irreversible("It is ephemeral, so a stop would delete it");
  return planned_changes{{std::string{row.action}, of, {{{"state"}, now, row.to}}}};
}

outcome<planned_changes> revert_event(const api_session& session, const resource_ref& of, schema::Event::Reader event,
                                      bool force) {
  auto action = view(event.getAction());
  TRY(check_same_subject(session, of, event));
  for (const auto& row : power_reverses)
    if (row.event == action) return revert_power(session, of, row);
  if (action.ends_with("-updated")) return revert_update(session, of, event, force);
  if (action.ends_with("-renamed")) return revert_rename(session, of, event);
  if (action.ends_with("-created") && is_resource_type(of.type)) return revert_creation(session, of, event, force);
  if (action.ends_with("-deleted") && !action.ends_with("-file-deleted"))
    return revert_deletion(session, of, event, force);
  return irreversible("An event of the type " + std::string{action} + " cannot be reverted");
}

} // namespace

outcome<change_set> plan_revert(const api_session& session, const std::string& event, bool force) {
  return TRY(find_event(session, event)).read([&](schema::Event::Reader found) -> outcome<change_set> {
    if (found.getType() != schema::Event::Type::LIFECYCLE) return irreversible("Only lifecycle events can be reverted");
    auto of = subject_of_event(found);
    auto changes = revert_event(session, of, found, force);
    if (!changes) return failure_of(of, changes.error());
    auto number = std::to_string(found.getSeq());
    change_set out{"apply.revert", "Reverting a change", "event/" + number,
                   lifecycle_event(session.head, "event", number, "event-reverted", "/1.0/events/history",
                                   {{"action", text(found.getAction())}, {"url", of.url()}}),
                   std::move(*changes)};
    TRY(check_deletions(session, out));
    return out;
  });
}

} // namespace troupe
