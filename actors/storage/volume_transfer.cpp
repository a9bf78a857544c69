#include "actors/storage/volume_transfer.hpp"

#include "actors/projects/allowed_members.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/backup_locations.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_taking.hpp"
#include "messages/instance_steps.capnp.h"
#include "messages/json_read.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

namespace troupe {
namespace {

constexpr std::string_view snapshot_mark = "snapshot-";

// LXD 5.0 does not say when a snapshot was created. Its name alone identifies it then.
bool is_offered_as(const volume_snapshot& here, const offered_snapshot& offer) {
  return here.read([&](schema::VolumeSnapshotSpec::Reader s) {
    return is_same_snapshot(view(s.getName()), offer.created_at == 0 ? 0 : s.getCreatedAt(), offer);
  });
}

config_map config_of_offer(const snapshot& records, const std::string& pool, const offered_snapshot& offer) {
  auto config = offer.config;
  std::erase_if(config, [](auto& entry) { return entry.second.empty() || entry.first.starts_with("volatile."); });
  drop_foreign_options(records, pool, config);
  return config;
}

outcome<std::map<std::string, volume_snapshot>> read_described(const nlohmann::json& list) {
  std::map<std::string, volume_snapshot> out;
  if (!list.is_array()) return out;
  for (auto& each : list) {
    auto record = TRY(message_from<schema::VolumeSnapshotSpec>(each));
    TRY(record.read([](auto s) { return check_text("description", view(s.getDescription())); }));
    out.emplace(record.read([](auto s) { return text(s.getName()); }), record);
  }
  return out;
}

// Snapshots are ordered by their dates, so each must be later than the one before.
volume_snapshot record_of_offer(const snapshot& records, const saga_step& step, const offered_snapshot& offer,
                                const volume_snapshot& described, int64_t previous) {
  auto config = config_of_offer(records, std::string{get(step.args, "pool")}, offer);
  return changed(described, [&](schema::VolumeSnapshotSpec::Builder s) {
    bool is_exact = s.getCreatedAt() / second_ns == offer.created_at / second_ns;
    auto created_at = offer.created_at == 0 ? now_ns() : is_exact ? s.getCreatedAt() : offer.created_at;
    s.setName(offer.name);
    s.setContentType(std::string{get(step.args, "content")});
    s.setCreatedAt(previous < INT64_MAX ? std::max(created_at, previous + 1) : previous);
    if (s.getExpiresAt() <= 0) s.setExpiresAt(offer.expires_at);
    fill(s.initConfig(static_cast<unsigned>(config.size())), config);
  });
}

std::string snapshot_volumes(const snapshot& records, const volume_place& of) {
  std::string out;
  for (auto& each : snapshots_of(records, of)) out += (out.empty() ? "" : ",") + volume_of(each);
  return out;
}

saga_step transfer_step(std::string kind, const volume_place& where, config_map args) {
  args.insert({{"project", where.project}, {"pool", where.pool}, {"name", where.name}, {"custom", "true"}});
  return {std::move(kind), std::move(args)};
}

saga_step receive_into(const volume_place& where, const std::string& content, const config_map& config,
                       bool with_snapshots) {
  config_map args{{"volume", where.volume(content)},
                  {"content", content},
                  {"size", std::string{get(config, "size")}},
                  {"series", make_uuid_v4()}};
  if (with_snapshots) args.emplace("snapshots", "true");
  if (content == "iso") args.emplace("iso", "true");
  return with_options(transfer_step("instance.receive", where, std::move(args)), driver_options(config));
}

} // namespace

volume_place transferred_volume(const saga_step& step) {
  auto argument = [&](const char* name) { return std::string{get(step.args, name)}; };
  return {argument("project"), argument("pool"), argument("name")};
}

saga_step receive_volume_step(const volume_place& where, const std::string& content, const config_map& config,
                              schema::VolumesPost::Reader post) {
  auto step = receive_into(where, content, config, !post.getSource().getVolumeOnly());
  auto given = to_map(post.getConfig());
  if (auto idmap = get(given, "volatile.idmap.last"); !idmap.empty()) step.args.emplace("idmap", idmap);
  return step;
}

saga_step receive_described_volume(const volume_place& where) {
  auto step = receive_into(where, "block", {}, true);
  step.args.emplace("described", "true");
  return step;
}

outcome<described_volume> plan_described_volume(const snapshot& records, const step_act& act,
                                                const nlohmann::json& description) {
  auto post = changed(TRY(message_from<schema::VolumesPost>(description)), [&](schema::VolumesPost::Builder wanted) {
    wanted.setName(std::string{act.arg("name")});
    auto source = wanted.initSource();
    source.setType("migration");
    source.setMode("push");
  });
  auto plan = TRY(plan_of(records, create_volume{std::string{act.arg("pool")}, {post, act.head}}));
  // The VM's creation holds the only claim that an operation can have.
  if (plan->claim)
    return fail(fault::unsupported, "A live migration cannot create storage volumes in a project that limits them");
  if (plan->admit) TRY(plan->admit(records));
  auto step = plan->before.front();
  if (get(step.args, "volume") != act.arg("volume"))
    return fail(fault::invalid, "The other server sends a volume that is not a disk");
  step.args["series"] = act.arg("series"); // the undo has the journal's
  if (get(step.args, "content") != "iso") step.args["mirrored"] = act.arg("mirrored");
  return described_volume{std::move(step), std::move(plan->commit)};
}

void settle_received_volume(saga& plan, const snapshot& records, const volume_place& where) {
  plan.may_cancel = true;
  plan.after.push_back(transfer_step("instance.settle", where, {{"volumes", snapshot_volumes(records, where)}}));
}

outcome<std::map<std::string, volume_id>> validate_volume_offer(const snapshot& records, const saga_step& step,
                                                                const std::vector<offered_snapshot>& offers) {
  auto where = transferred_volume(step);
  auto here = snapshots_of(records, where);
  std::map<std::string, volume_id> kept;
  if (is_true(get(step.args, "same"))) {
    if (std::ranges::equal(here, offers, is_offered_as)) return kept;
    return fail(fault::busy, "The snapshots of the storage volume have changed meanwhile; try again");
  }
  if (!offers.empty()) TRY(check_snapshots_allowed(find_project(records, where.project)));
  TRY(check_offered_names(offers));
  for (auto& offer : offers) {
    auto valid = check_volume_keys(records, where.pool, config_of_offer(records, where.pool, offer));
    if (!valid) return fail(valid.error().code, "Snapshot \"" + offer.name + "\": " + valid.error().message);
    auto same = std::ranges::find_if(here, [&](auto& each) { return is_offered_as(each, offer); });
    if (same != here.end()) kept.emplace(offer.name, volume_named(volume_of(*same)));
  }
  return kept;
}

volume_id received_snapshot_prefix(const saga_step& step) {
  if (!is_custom_transfer(step)) return {"snapshots", received_prefix(step)};
  return {volume_named(get(step.args, "volume")).kind, std::string{snapshot_mark} + received_prefix(step)};
}

outcome<received_volume_snapshots> plan_received_snapshots(const snapshot& records, const step_act& act,
                                                           const std::vector<offered_snapshot>& offers,
                                                           const std::map<std::string, volume_id>& kept,
                                                           const nlohmann::json& described) {
  auto step = act.step();
  auto where = transferred_volume(step);
  bool is_move = is_true(act.arg("same"));
  auto details = TRY(read_described(described));
  saga changes{.head = act.head};
  if (!is_move && step.args.contains("snapshots"))
    for (auto& each : snapshots_of(records, where))
      if (!kept.contains(each.read([](auto s) { return text(s.getName()); })))
        add_snapshot_removal(changes, records, where, each);
  received_volume_snapshots out{{}, std::move(changes.commit)};
  int64_t previous = 0;
  for (auto& offer : offers) {
    bool is_kept = kept.contains(offer.name);
    auto record = is_move || is_kept ? TRY(find_volume_snapshot(records, where, offer.name))
                                     : record_of_offer(records, step, offer, details[offer.name], previous);
    previous = record.read([](auto s) { return s.getCreatedAt(); });
    if (is_kept) continue;
    record =
        changed(record, [&](auto s) { s.setVolume(volume_named(received_volume(step, out.volumes.size())).name); });
    auto key = volume_snapshot_key(where, offer.name);
    out.commit.conditions.push_back(unchanged(records, volume_snapshots_table, key));
    out.commit.writes.push_back(put(volume_snapshots_table, key, record));
    out.volumes.emplace_back(offer.name, volume_named(volume_of(record)));
  }
  return out;
}

// ---- between members

member_id member_of_source(const snapshot& records, const create_volume& request) {
  return request.request.body.read([&](schema::VolumesPost::Reader post) -> member_id {
    auto source = post.getSource();
    if (view(source.getType()) != "copy") return 0;
    auto project = source.getProject().size() ? text(source.getProject()) : request.request.head->project;
    auto name = text(source.getName());
    volume_place from{home_of(records, project, feature::volumes), text(source.getPool()),
                      name.substr(0, name.find('/'))};
    auto record = records.get(table::custom_volumes, from.key());
    return record && !own_volume(records, from.key()) ? member_at(location_in(table::custom_volumes, *record)) : 0;
  });
}

outcome<void> check_volume_may_depart(const snapshot& records, const volume_record& record) {
  TRY(check_not_server_volume(record));
  TRY(check_volume_unused(records, place_of(record)));
  return check_no_backups(records, record);
}

namespace {

// A profile may have it: that matters only to the profile's instances.
outcome<void> check_may_be_taken(const snapshot& records, const volume_record& record) {
  TRY(check_not_server_volume(record));
  if (is_tied_to_users(records, place_of(record))) TRY(check_volume_unused(records, place_of(record)));
  return check_no_backups(records, record);
}

// Without a departure, it is the failover of a member whose lease is revoked.
outcome<void> add_shared_arrival(saga& plan, const snapshot& records, const volume_record& record,
                                 const std::string& departure) {
  auto from = member_of(record);
  if (departure.empty() && is_concurrent_pool(records, place_of(record).pool))
    plan.before.push_back(evict_step(records, from, place_of(record).pool));
  add_volume_taking(plan, records, record);
  if (departure.empty() && !is_revoked(find_lease(records, from)))
    return fail(fault::wrong_state, "The member of the storage volume has not lost its lease");
  if (departure.empty()) TRY(check_is_fenced(records, from, place_of(record).pool));
  plan.commit.conditions.push_back(departure.empty()
                                       ? unchanged(records, table::leases, location_of_member(from))
                                       : condition{table::counters, departure_mark(place_of(record).key()), departure});
  return {};
}

} // namespace

outcome<std::shared_ptr<saga>> plan_volume_departure(const snapshot& records, const move_volume& request) {
  auto& head = request.request.head;
  auto where = place_of(records, *head, request.pool, request.name);
  auto record = TRY(find_volume(records, where));
  bool stays_itself = request.request.body.read([&](schema::VolumePost::Reader post) {
    return names_same_volume(post, *head, request.pool, request.name) && !post.getVolumeOnly();
  });
  if (!stays_itself)
    return fail(fault::unsupported, "A storage volume keeps its name, pool, project and snapshots when it moves to "
                                    "another member; change them in a separate request");
  TRY(check_may_target(records, head->who, head->project));
  auto to = TRY(member_named(records, request.member));
  if (to.id == own_member(records)) return fail(fault::invalid, "The storage volume is already on that member");
  if (!to.online) return fail(fault::unavailable, "Cluster member \"" + to.name + "\" is offline");
  bool is_shared = can_take_volumes(records, own_member(records), to.id, where.pool);
  TRY(is_shared ? check_may_be_taken(records, record) : check_volume_may_depart(records, record));
  auto plan = volume_saga(where, head, "volume.move", "Sending storage volume to another member");
  if (is_shared) plan->before.push_back(release_step(record));
  auto snapshots = snapshot_volumes(records, where);
  auto volumes = where.volume(content_of(record)) + (snapshots.empty() ? "" : "," + snapshots);
  plan->before.push_back(typed_step<mail::DepartStep>("instance.depart", [&](mail::DepartStep::Builder step) {
    step.setProject(where.project);
    step.setName(where.name);
    step.setCustom("true");
    step.setPool(where.pool);
    step.setVolumes(volumes);
    step.setTo(location_of_member(to.id));
    if (is_shared) step.setShared("true");
  }));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_volume_arrival(const snapshot& records, const create_volume& request) {
  auto& head = request.request.head;
  auto name = request.request.body.read([](auto post) { return text(post.getName()); });
  auto where = place_of(records, *head, request.pool, name);
  auto record = TRY(find_volume(records, where));
  if (own_volume(records, where.key())) return fail(fault::wrong_state, "No other member has the storage volume");
  if (!request.departure.empty()) TRY(check_departs_from(member_of(record), request.departure));
  auto plan = volume_saga(where, head, "volume.move", "Receiving storage volume from another member");
  if (request.is_shared) return add_shared_arrival(*plan, records, record, request.departure).map([&] { return plan; });
  plan->before.push_back(add_moved_volume(*plan, records, record));
  settle_received_volume(*plan, records, where);
  plan->commit.conditions.push_back({table::counters, departure_mark(where.key()), request.departure});
  also_admit(*plan, [record](const snapshot& now) {
    return check_volume_may_depart(now, record).map([] { return batch{}; });
  });
  return plan;
}

saga_step add_moved_volume(saga& plan, const snapshot& records, const volume_record& record) {
  auto where = place_of(record);
  plan.commit.conditions.push_back(unchanged(records, table::custom_volumes, where.key()));
  plan.commit.writes.push_back(
      put(table::custom_volumes, where.key(), changed(record, [&](auto v) { v.setLocation(own_location(records)); })));
  auto from = shown_location(records, location_in(table::custom_volumes, record.bytes()));
  add_volume_event(plan, where, "storage-volume-updated", {{"from", from}, {"to", own_name(records, {})}});
  leave_backup_files(plan.commit, records, {table::custom_volumes, where.key()});
  also_admit(plan, [where, count = snapshots_of(records, where).size()](const snapshot& now) -> outcome<batch> {
    if (snapshots_of(now, where).size() == count) return batch{};
    return fail(fault::busy, "The snapshots of the storage volume have changed meanwhile; try again");
  });
  auto step = receive_into(where, content_of(record), config_in(record), true);
  step.args.emplace("same", "true");
  return step;
}

std::vector<saga_step> steps_after_volume_departure(const snapshot& records, const saga_step& departure) {
  auto where = transferred_volume(departure);
  std::vector<saga_step> out;
  if (is_true(get(departure.args, "shared")) || records.get(table::counters, takeover_note(where.key()))) return out;
  // The other member was removed by force, and the record with it: this may be the last copy.
  if (!records.get(table::custom_volumes, where.key()) && !find_member(records, member_at(get(departure.args, "to"))))
    return out;
  // After a restart, a volume that has stayed may be renamed before its departure is undone.
  std::set<std::string> recorded;
  records.scan(volume_snapshots_table, "", [&](std::string_view, std::string_view bytes) {
    recorded.insert(volume_of(volume_snapshot::from_bytes(bytes)));
    return true;
  });
  for (auto& volume : words_of(get(departure.args, "volumes")))
    if (!recorded.contains(volume)) out.push_back({"volume.destroy", {{"pool", where.pool}, {"volume", volume}}});
  return out;
}

} // namespace troupe
