#include "actors/instances/plans/instance_relocation.hpp"

#include "actors/instances/instance_status.hpp"
#include "actors/instances/plans/inherited_ids.hpp"
#include "actors/instances/plans/instance_receive.hpp"
#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/records/backup_locations.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/lost_member.hpp"
#include "actors/records/move_records.hpp"
#include "actors/records/names.hpp"
#include "actors/records/placement_groups.hpp"
#include "actors/records/root_volumes.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_taking.hpp"
#include "messages/instance_steps.capnp.h"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// The range of host ids may be another one here. Volumes hold the ids that the guest sees.
outcome<spec_record> as_arrived(const services& with, const snapshot& records, const spec_record& spec,
                                const config_map& config, const std::string& key) {
  auto ids = ids_in_record(spec);
  if (!keeps_whole_range(with.ids, ids, config)) ids = choose_ids(with, records, config, key);
  if (ids.size == 0) return fail(fault::too_large, "No range of host ids is free");
  return changed(spec, [&](schema::InstanceSpec::Builder s) {
    s.setLocation(own_location(records));
    s.setIdmapBase(ids.host);
    s.setIdmapSize(ids.size);
  });
}

void add_arrival_steps(saga& plan, const to_instance& whom, const spec_record& spec, const expansion& effective,
                       bool live) {
  auto [pool, type] = spec.read([](auto s) { return std::pair{text(s.getPool()), s.getType()}; });
  auto* root = root_disk(effective.devices);
  auto receive = receive_step(whom, pool, volume_word(type, instance_key(whom.project, whom.name)),
                              root ? std::string{get(*root, "size")} : "", true);
  receive = with_options(std::move(receive), driver_options(notes_of(spec).config));
  receive.args.emplace("same", "true");
  plan.resources = resources_of(type, whom.project, whom.name);
  plan.after.push_back(settle_step(whom, pool, live));
  plan.after.back().args.emplace("same", "true");
  if (!live) return plan.before.push_back(receive);
  receive_running(plan, whom, receive, spec);
  std::swap(plan.after.front(), plan.after.back()); // the commit decides, so the VM need not wait for its sender
}

// As steps name them; the instance's own comes first.
std::string all_volumes(const snapshot& records, const to_instance& whom, schema::InstanceType type) {
  auto out = volume_word(type, instance_key(whom.project, whom.name));
  for (auto& each : snapshots_of(records, whom.project, whom.name)) out += ',' + volume_of(each);
  return out;
}

void commit_arrival(saga& plan, const snapshot& records, const to_instance& whom, const spec_record& spec,
                    const status_record& status, std::string_view action) {
  auto key = in_project(whom.project, whom.name);
  auto from = shown_location(records, location_of_member(other_owner(records, key)));
  plan.entity = "instance/" + key;
  plan.commit.conditions.push_back(unchanged(records, table::instances, key));
  plan.commit.writes = {put(table::instances, key, spec), put(table::statuses, key, status)};
  leave_backup_files(plan.commit, records, {table::instances, key});
  plan.commit.events.push_back(lifecycle_event(*plan.head, "instance", whom.name, action, "/1.0/instances/" + whom.name,
                                               {{"from", from}, {"to", own_name(records, {})}}));
}

saga_step replaced_step(const to_instance& whom, const std::string& by) {
  return typed_step<mail::ReplacedStep>("instance.replaced", [&](mail::ReplacedStep::Builder step) {
    step.setProject(whom.project);
    step.setName(whom.name);
    step.setBy(by);
  });
}

void add_following_volumes(saga& plan, const snapshot& records, const spec_record& spec) {
  for (auto& [key, volume] : spec.read([&](auto s) { return following_volumes(records, s); }))
    add_volume_taking(plan, records, volume);
}

// A live migration that was interrupted goes on as a move of the stopped VM, which takes no local volumes along.
outcome<void> check_volumes_follow(const snapshot& records, const spec_record& spec, const volumes_by_key& following,
                                   member_id to) {
  std::set<std::string> keys;
  for (auto& entry : following) keys.insert(entry.first);
  auto effective = spec.read([&](auto s) { return expand(records, s); });
  return check_volumes_at(records, effective.project, effective.devices, location_of_member(to), keys);
}

void add_evictions(saga& plan, const snapshot& records, member_id lost, const spec_record& spec) {
  std::set<std::string> pools;
  for (auto& [name, device] : spec.read([&](auto s) { return expand(records, s); }).devices)
    if (is_custom_disk(device) && is_concurrent_pool(records, get(device, "pool"))) pools.emplace(get(device, "pool"));
  for (auto& pool : pools) plan.before.push_back(evict_step(records, lost, pool));
}

/// Takes over the trash entry of an interrupted overwrite, and returns its volume; "" if there is none. An entry gets
/// its size after the overwrite.
std::string take_pending_entry(saga& plan, const snapshot& records, const std::string& key, const std::string& pool) {
  auto id = id_of_record(records, {table::instances, key}).id, owner = location_of_member(other_owner(records, key));
  auto entries = all_trash(records);
  std::erase_if(entries, [&](const trash_record& one) {
    return one.read([&](auto e) {
      return std::tuple{text(e.getResourceId()), text(e.getLocation()), text(e.getPool()), e.getSize()} !=
             std::tuple{id, owner, pool, -1};
    });
  });
  if (entries.empty()) return "";
  auto taken = changed(entries.back(), [&](schema::TrashEntry::Builder e) {
    e.setLocation(own_location(records));
    auto holders = to_vector(e.asReader().getHolders());
    holders.insert(holders.begin(), holder_of(records, own_member(records), pool));
    fill(e.initHolders(count(holders)), holders);
  });
  return taken.read([&](auto e) {
    plan.commit.conditions.push_back(unchanged(records, table::trash, text(e.getId())));
    plan.commit.writes.push_back(put(table::trash, text(e.getId()), taken));
    return text(e.getVolumes()[0]);
  });
}

// The volumes become this member's after the commit. Until then a note names the members that may have them, in case
// this one is lost too.
void add_volume_takeover(saga& plan, const snapshot& records, const to_instance& whom, const spec_record& spec) {
  auto key = in_project(whom.project, whom.name);
  auto [pool, type] = spec.read([](auto s) { return std::pair{text(s.getPool()), s.getType()}; });
  auto holders = possible_holders(records, other_owner(records, key), pool, key);
  auto volumes = all_volumes(records, whom, type);
  std::string replacement{records.get(table::counters, replacement_note(key)).value_or("")};
  auto kept = replacement.empty() ? "" : take_pending_entry(plan, records, key, pool);
  for (const auto& more : {replacement, kept})
    if (!more.empty()) volumes += ',' + more;
  const auto describe = [&](mail::TakeoverStep::Builder step) {
    step.setProject(whom.project);
    step.setName(whom.name);
    step.setPool(pool);
    step.setHolders(holders);
    step.setVolumes(volumes);
  };
  plan.resources = resources_of(type, whom.project, whom.name);
  plan.before.push_back(typed_step<mail::TakeoverStep>("instance.reach", describe));
  plan.commit.writes.push_back({table::counters, takeover_note(key), holders});
  plan.after.push_back(typed_step<mail::TakeoverStep>("instance.take", describe));
  if (replacement.empty()) return;
  auto volume = volume_word(type, instance_key(whom.project, whom.name));
  plan.after.push_back({"volume.replace", {{"pool", pool}, {"volume", volume}, {"by", replacement}}});
  if (!kept.empty()) plan.after.back().args["keep"] = kept;
  plan.after.push_back(replaced_step(whom, replacement));
}

// The takeover finds the twin here. It takes the snapshots, and destroys the source's volume, which keeps the disk.
void add_disk_handover(saga& plan, const snapshot& records, const to_instance& whom, const spec_record& spec) {
  receive_as_twin(*std::ranges::find(plan.before, "instance.receive", &saga_step::kind), records,
                  other_owner(records, in_project(whom.project, whom.name)));
  add_volume_takeover(plan, records, whom, spec);
  plan.before.pop_back(); // its check would refuse the twin
}

} // namespace

bool is_meant_to_run(const snapshot& records, member_id on, const std::string& key) {
  auto reported =
      load<schema::InstanceStatus>(records, table::reports, report_key(location_of_member(on), table::statuses, key))
          .value_or(status_record{});
  if (auto move = find_move(records, key); move && move->read([](auto m) { return m.getStarts(); })) return true;
  auto down_with_host = words_of(records.get(table::counters, shutdown_note(on)).value_or(""));
  auto state = reported.read([](auto s) { return s.getState(); });
  return state == instance_state::RUNNING || state == instance_state::FROZEN || state == instance_state::STARTING ||
         has_gone_down(reported) || std::count(down_with_host.begin(), down_with_host.end(), key) > 0;
}

bool can_stop_late(const snapshot& records, schema::InstanceSpec::Reader instance, member_id to) {
  constexpr uint32_t rounds_format = 14;
  return instance.getType() == schema::InstanceType::CONTAINER && all_members_have_format(records, rounds_format) &&
         !can_take_volumes(records, own_member(records), to, text(instance.getPool())) &&
         following_volumes(records, instance).empty();
}

outcome<void> check_may_depart(const snapshot& records, schema::InstanceSpec::Reader instance) {
  for (auto& [key, volume] : following_volumes(records, instance)) TRY(check_no_backups(records, volume));
  if (backups_of(records, view(instance.getProject()), view(instance.getName())).empty() ||
      all_members_have_format(records, handover_format))
    return {};
  return fail(fault::in_use, "The instance has backups, so its move needs a newer release on all members");
}

outcome<std::shared_ptr<saga>> plan_departure(const instance_facts& me, const depart_instance& request) {
  auto records = me.services.db.read();
  auto spec = me.spec();
  if (!spec) return fail(fault::not_found, "Instance not found");
  if (auto good = spec->read([&](auto s) { return check_may_depart(records, s); }); !good)
    return tl::unexpected{good.error()};
  bool live = !is_down(me.state) && me.is_vm(), stops_late = !is_down(me.state) && !live;
  if (stops_late && !spec->read([&](auto s) { return can_stop_late(records, s, request->getTo()); }))
    return fail(fault::wrong_state, "Instance is running");
  auto disks = live ? TRY(spec->read([&](auto s) { return disks_for_member(records, s); })) : migrating_disks{};
  auto following = live ? volumes_by_key{} : spec->read([&](auto s) { return following_volumes(records, s); });
  if (!live) TRY(check_volumes_follow(records, *spec, following, request->getTo()));
  auto plan = instance_saga(me, request.head, "instance.depart", "Sending instance to another member");
  auto pool = spec->read([](auto s) { return text(s.getPool()); });
  auto volumes = all_volumes(records, {me.project, me.name}, me.type);
  bool is_shared = is_down(me.state) && can_take_volumes(records, own_member(records), request->getTo(), pool);
  if (!live) plan->before.push_back(step_of(me, "instance.close"));
  if (is_shared) plan->before.push_back(release_step(pool, me.volume()));
  for (auto& [key, volume] : following) plan->before.push_back(release_step(volume));
  plan->before.push_back(typed_step<mail::DepartStep>("instance.depart", [&](mail::DepartStep::Builder step) {
    step.setProject(me.project);
    step.setName(me.name);
    step.setType(std::string{word_of(me.type)});
    step.setPool(pool);
    step.setVolumes(volumes);
    step.setTo(location_of_member(request->getTo()));
    if (live) step.setLive("true");
    if (live && me.state == instance_state::RUNNING) step.setWakes("true");
    if (is_shared) step.setShared("true");
    if (stops_late) step.setStopsLate("true");
  }));
  add_departing_disks(plan->before.back(), records, disks);
  return plan;
}

std::vector<saga_step> steps_after_departure(const saga_step& departure) {
  const auto args = arguments_of<mail::DepartStep>(departure);
  const to_instance whom{args->getProject(), args->getName()};
  const bool is_vm = view(args->getType()) == word_of(schema::InstanceType::VIRTUAL_MACHINE);
  // A VM is still paused here if it was not told that it has arrived.
  std::vector<saga_step> out{halt_step(whom, forced_stop)};
  for (auto& volume : words_of(view(args->getVolumes())))
    out.push_back({"volume.destroy", {{"pool", text(args->getPool())}, {"volume", volume}}});
  out.push_back(forget_step(whom, is_vm ? schema::InstanceType::VIRTUAL_MACHINE : schema::InstanceType::CONTAINER));
  return out;
}

void add_replacement(saga& plan, const instance_facts& me, const std::string& pool, const std::string& by) {
  plan.after.push_back({"volume.replace", {{"pool", pool}, {"volume", me.volume()}, {"by", by}}});
  auto records = me.services.db.read();
  if (!is_clustered(records) || holder_of(records, own_member(records), pool).empty()) return;
  plan.commit.writes.push_back({table::counters, replacement_note(me.id()), by});
  plan.after.push_back(replaced_step({me.project, me.name}, by));
}

outcome<std::shared_ptr<saga>> plan_arrival(const services& with, const envelope<schema::InstanceArrival>& request) {
  auto records = with.db.read();
  return request.body.read([&](schema::InstanceArrival::Reader arrival) -> outcome<std::shared_ptr<saga>> {
    to_instance whom{request.head->project, text(arrival.getName())};
    auto key = in_project(whom.project, whom.name);
    if (other_owner(records, key) == 0) return fail(fault::wrong_state, "No other member has the instance");
    TRY(check_departs_from(other_owner(records, key), text(arrival.getMark())));
    auto before = *load<schema::InstanceSpec>(records, table::instances, key);
    auto effective = before.read([&](auto s) { return expand(records, s); });
    auto spec = as_arrived(with, records, before, effective.config, key);
    if (!spec) return tl::unexpected{spec.error()};
    auto plan = std::make_shared<saga>(saga{"instance.arrive", "Receiving instance from another member", request.head});
    plan->may_cancel = !arrival.getShared();
    auto status = status_record::make([&](auto s) { s.setLastUsedAt(arrival.getLastUsedAt()); });
    commit_arrival(*plan, records, whom, *spec, status, "instance-migrated");
    if (!arrival.getLive()) add_following_volumes(*plan, records, before);
    arrival.getShared() ? add_volume_takeover(*plan, records, whom, *spec)
                        : add_arrival_steps(*plan, whom, *spec, effective, arrival.getLive());
    if (std::ranges::count(to_vector(arrival.getHandedOver()), spec->read([](auto s) { return text(s.getPool()); })) >
        0)
      add_disk_handover(*plan, records, whom, *spec);
    plan->commit.conditions.push_back({table::counters, departure_mark(key), text(arrival.getMark())});
    plan->admit = [before](const snapshot& now) {
      return before.read([&](auto s) { return check_may_depart(now, s); }).map([] { return batch{}; });
    };
    if (arrival.getLive()) TRY(before.read([&](auto s) { return add_arriving_disks(*plan, records, s, arrival); }));
    return plan;
  });
}

outcome<std::shared_ptr<saga>> plan_takeover(const services& with, const envelope<schema::InstanceTakeover>& request) {
  auto records = with.db.read();
  to_instance whom{request.head->project, request.body.read([](auto takeover) { return text(takeover.getName()); })};
  auto key = in_project(whom.project, whom.name);
  auto from = other_owner(records, key);
  if (!is_revoked(find_lease(records, from)))
    return fail(fault::wrong_state, "The instance's member has not lost its lease");
  auto before = *load<schema::InstanceSpec>(records, table::instances, key);
  bool may_start = !request.body.read([](auto takeover) { return takeover.getStopped(); });
  if (!may_start) before = without_lost_disks(records, before);
  auto spec = as_arrived(with, records, before, before.read([&](auto s) { return expand(records, s).config; }), key);
  if (!spec) return tl::unexpected{spec.error()};
  auto reported =
      load<schema::InstanceStatus>(records, table::reports, report_key(location_of_member(from), table::statuses, key))
          .value_or(status_record{});
  auto plan =
      std::make_shared<saga>(saga{"instance.takeover", "Taking over instance of an offline member", request.head});
  auto status = status_record::make([&](auto s) {
    s.setLastUsedAt(reported.read([](auto was) { return was.getLastUsedAt(); }));
    s.setGoneDown(may_start && is_meant_to_run(records, from, key));
  });
  commit_arrival(*plan, records, whom, *spec, status, "instance-healed");
  if (!may_start) plan->commit.writes.push_back(placement_waiver()); // else its member could not be removed
  // This member may be lost as well before it has reported anything.
  plan->commit.writes.push_back(put(table::reports, report_key(own_location(records), table::statuses, key), status));
  plan->commit.conditions.push_back(unchanged(records, table::leases, location_of_member(from)));
  if (find_move(records, key)) plan->commit.writes.push_back(erase(table::counters, move_key(key)));
  add_following_volumes(*plan, records, before); // first: the instance may start as soon as it has its root volume
  TRY(check_is_fenced(records, from, before.read([](auto s) { return text(s.getPool()); })));
  for (auto& one : plan->commit.writes)
    if (one.where == table::custom_volumes && one.value)
      TRY(check_is_fenced(records, from, place_of(volume_record::from_bytes(*one.value)).pool));
  add_volume_takeover(*plan, records, whom, *spec);
  add_evictions(*plan, records, from, before);
  if (has_gone_down(status)) plan->after.push_back(boot_after_commit_step(whom));
  return plan;
}

} // namespace troupe
