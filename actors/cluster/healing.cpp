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

void heal_instance(const job_ptr& job, member_id lost, const planned_move& one, bool rescue, size_t tried,
                   const job_then& then) {
  if (one.refusal) return then(tl::unexpected{*one.refusal});
  auto slash = one.key.find('/');
  auto name = one.key.substr(slash + 1);
  job->tell("healing_progress", "Moving \"" + one.key + "\" to \"" + one.to[tried].name + '"');
  auto request = request_about(job->head_in(one.key.substr(0, slash)), name, [&](request_builder ask) {
    auto takeover = ask.initTakeOver();
    takeover.setName(name);
    takeover.setStopped(rescue);
  });
  run_at(job, one.to[tried].id, request, [=](const outcome<void>& done) {
    if (!is_revoked(find_lease(job->with.db.read(), lost))) return then({});    // its member is back
    bool has_moved = done || other_owner(job->with.db.read(), one.key) != lost; // also if its start has failed
    has_moved || tried + 1 == one.to.size() ? then(done) : heal_instance(job, lost, one, rescue, tried + 1, then);
  });
}

void note_healing(const services& with, const warning_kind& kind, const std::string& project, const std::string& url,
                  const outcome<void>& done) {
  done ? resolve_warning(with, kind, project, url) : raise_warning(with, kind, project, url, done.error().message);
}

void heal_volume(const job_ptr& job, const volume_failover& one, size_t tried, const job_then& then) {
  if (one.to.empty()) return then(fail(fault::wrong_state, "No other member has its storage pool"));
  auto request = volume_arrival_request(job->head_in(one.volume.project), one.volume, "", true);
  run_at(job, one.to[tried], request, [=](const outcome<void>& done) {
    done || tried + 1 == one.to.size() ? then(done) : heal_volume(job, one, tried + 1, then);
  });
}

void heal_volumes(const job_ptr& job, member_id lost, const std::vector<volume_failover>& plan, const job_then& then) {
  if (plan.empty() || !is_revoked(find_lease(job->with.db.read(), lost))) return then({}); // its member is back
  std::vector<job_task> tasks;
  tasks.reserve(plan.size());
  for (auto& one : plan) {
    auto heal = [job, one](const job_then& healed) {
      heal_volume(job, one, 0, [job, volume = one.volume, healed](const outcome<void>& done) {
        note_healing(job->with, warnings::volume_not_healed, volume.project, volume.url(), done);
        healed(done);
      });
    };
    tasks.push_back({one.volume.key(), heal});
  }
  run_tasks(job, std::move(tasks), healing_width, "Some storage volumes did not fail over", then);
}

// An instance takes its own volumes along. The volumes of one that has failed stay with it for the next attempt.
void heal_instances_then_volumes(const job_ptr& job, member_id lost, bool rescue, const job_then& then) {
  auto plan = plan_failover(job->with.db.read(), lost, rescue);
  std::vector<job_task> tasks;
  tasks.reserve(plan.size());
  for (auto& one : plan) {
    auto heal = [job, lost, one, rescue](const job_then& healed) {
      heal_instance(job, lost, one, rescue, 0, [job, key = one.key, healed](const outcome<void>& done) {
        auto project = key.substr(0, key.find('/')), name = key.substr(project.size() + 1);
        note_healing(job->with, warnings::not_healed, project, url_of_in("instances", project, name), done);
        healed(done);
      });
    };
    tasks.push_back({one.key, heal, one.needs_own_id_range});
  }
  run_tasks(
      job, std::move(tasks), healing_width, "Some instances did not fail over", [=](const outcome<void>& instances) {
        auto rest = plan_volume_failover(job->with.db.read(), lost, rescue && instances);
        heal_volumes(job, lost, rest, [=](const outcome<void>& volumes) { then(instances ? volumes : instances); });
      });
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
void heal_instances(const job_ptr& job, member_id lost, bool rescue, const job_then& then) {
  auto shared = rescue ? plan_volume_failover(job->with.db.read(), lost, true) : std::vector<volume_failover>{};
  std::erase_if(shared, [&](auto& one) { return instances_with_volume(job->with.db.read(), one.volume).size() < 2; });
  heal_volumes(job, lost, shared, [=](const outcome<void>& volumes) {
    heal_instances_then_volumes(job, lost, rescue, [=](const outcome<void>& rest) { then(volumes ? rest : volumes); });
  });
}

} // namespace troupe
