#include "actors/cluster/healing.hpp"

#include "actors/cluster/move_plans.hpp"
#include "actors/cluster/volume_journey.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/shared_pools.hpp"

namespace troupe {
namespace {

constexpr std::chrono::seconds healing_pause_max{600};
constexpr size_t healing_width = 64; // instances at a time

bool heals(const snapshot& records) { return server_number(records, "cluster.healing_threshold") > 0; }

outcome<void> heal_instance(job_context& job, member_id lost, const planned_move& one, bool rescue) {
  if (one.refusal) return tl::unexpected{*one.refusal};
  auto slash = one.key.find('/');
  auto name = one.key.substr(slash + 1);
  auto request = request_about(job.head_in(one.key.substr(0, slash)), name, [&](request_builder ask) {
    auto takeover = ask.initTakeOver();
    takeover.setName(name);
    takeover.setStopped(rescue);
  });
  outcome<void> done;
  for (auto& target : one.to) {
    job.show("healing_progress", "Moving \"" + one.key + "\" to \"" + target.name + '"');
    done = job.run_at(target.id, request, on_cancel::finish);
    if (!is_revoked(find_lease(job.records(), lost))) return {};    // its member is back
    if (done || other_owner(job.records(), one.key) != lost) break; // it has moved, also if its start has failed
  }
  return done;
}

void note_healing(const services& with, const warning_kind& kind, const std::string& project, const std::string& url,
                  const outcome<void>& done) {
  done ? resolve_warning(with, kind, project, url) : raise_warning(with, kind, project, url, done.error().message);
}

outcome<void> heal_volume(job_context& job, const volume_failover& one) {
  auto request = volume_arrival_request(job.head_in(one.volume.project), one.volume, "", true);
  outcome<void> done = fail(fault::wrong_state, "No other member has its storage pool");
  for (auto target = one.to.begin(); !done && target != one.to.end(); ++target)
    done = job.run_at(*target, request, on_cancel::finish);
  note_healing(job.with, warnings::volume_not_healed, one.volume.project, one.volume.url(), done);
  return done;
}

outcome<void> heal_volumes(job_context& job, const job_step& step, member_id lost,
                           const std::vector<volume_failover>& plan) {
  if (plan.empty() || !is_revoked(find_lease(job.records(), lost))) return {}; // its member is back
  std::vector<resource_task> tasks;
  tasks.reserve(plan.size());
  for (auto& one : plan) tasks.push_back({one.volume.key(), [&] { return heal_volume(job, one); }});
  return job.step(
      step, [&] { return run_tasks(job, "volumes", tasks, healing_width, "Some storage volumes did not fail over"); });
}

outcome<void> heal_each_instance(job_context& job, member_id lost, bool rescue) {
  auto heal = [&](const planned_move& one) {
    auto done = heal_instance(job, lost, one, rescue);
    auto project = one.key.substr(0, one.key.find('/')), name = one.key.substr(project.size() + 1);
    note_healing(job.with, warnings::not_healed, project, url_of_in("instances", project, name), done);
    return done;
  };
  auto plan = plan_failover(job.records(), {lost}, rescue);
  std::vector<resource_task> tasks;
  tasks.reserve(plan.size());
  for (auto& one : plan) tasks.push_back({one.key, [&] { return heal(one); }, one.needs_own_id_range});
  return run_tasks(job, "instances", tasks, healing_width, "Some instances did not fail over");
}

} // namespace

lease_watch::sighting& lease_watch::see(const snapshot& records, const std::string& location, time now) {
  auto& known = seen_[location];
  if (auto lease = *records.get(table::leases, location); lease != known.lease) known = {std::string{lease}, now, now};
  return known;
}

void lease_watch::revoke_expired(batch& into, const snapshot& records, time now) {
  for (auto& location : keys_of(records, table::leases)) {
    auto& known = see(records, location, now);
    auto lease = lease_record::from_bytes(known.lease);
    std::chrono::seconds holds{lease.read([](auto l) { return l.getSeconds(); })};
    if (is_revoked(lease) || now - known.since < holds || !heals(records)) continue;
    into.conditions.push_back({table::leases, location, known.lease});
    into.writes.push_back(put(table::leases, location, changed(lease, [](auto l) { l.setRevoked(true); })));
    into.events.push_back(member_event({}, shown_location(records, location), "cluster-member-lease-revoked"));
  }
}

std::vector<member_id> lease_watch::due_for_healing(const snapshot& records, time now) {
  std::vector<member_id> out;
  for (auto& location : keys_of(records, table::leases)) {
    auto& known = see(records, location, now);
    if (!is_revoked(lease_record::from_bytes(known.lease)) || now < known.next_try || !heals(records)) continue;
    known.next_try = now + known.pause;
    known.pause = std::min(2 * known.pause, healing_pause_max);
    out.push_back(member_at(location));
  }
  return out;
}

outcome<batch> plan_revocation(const snapshot& records, const header& head, member_id lost) {
  auto member = find_member(records, lost);
  if (!member) return fail(fault::not_found, "Cluster member not found");
  if (member->online)
    return fail(fault::wrong_state, "Cluster member \"" + member->name + "\" is online; evacuate it instead");
  auto lease = find_lease(records, lost);
  if (is_revoked(lease) && lease->read([](auto l) { return l.getUnfencedPools().size() == 0; })) return batch{};
  batch out{
      {unchanged(records, table::leases, member->location()), unchanged(records, table::members, member->location())},
      {put(table::leases, member->location(), changed(lease.value_or(lease_record{}), [](auto l) {
             l.setRevoked(true);
             l.initUnfencedPools(0);
           }))}};
  if (!is_revoked(lease)) out.events.push_back(member_event(head, member->name, "cluster-member-lease-revoked"));
  return out;
}

outcome<void> check_lease_has_ended(const snapshot& records, member_id lost) {
  auto lease = find_lease(records, lost);
  auto member = find_member(records, lost);
  if (!member || !lease || is_revoked(lease) || !heals(records)) return {};
  return fail(fault::busy, "Cluster member \"" + member->name +
                               "\" still has a lease; its instances fail over automatically when that expires");
}

// A volume of several instances follows none of them. In a rescue it goes first, and they follow it.
outcome<void> heal_instances(job_context& job, member_id lost, bool rescue) {
  auto shared = rescue ? plan_volume_failover(job.records(), lost, true) : std::vector<volume_failover>{};
  std::erase_if(shared, [&](auto& one) { return instances_with_volume(job.records(), one.volume).size() < 2; });
  auto first = heal_volumes(job, {"shared-volumes", "Fail over the volumes of several instances"}, lost, shared);
  auto instances =
      job.step({"instances", "Fail over the instances"}, [&] { return heal_each_instance(job, lost, rescue); });
  // An instance takes its own volumes along. The volumes of one that has failed stay with it for the next attempt.
  auto rest = plan_volume_failover(job.records(), lost, rescue && instances);
  auto last = heal_volumes(job, {"volumes", "Fail over the other volumes"}, lost, rest);
  return !first ? first : !instances ? instances : last;
}

} // namespace troupe
