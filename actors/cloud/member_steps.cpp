// The steps that remove a member, and that add and remove disks.

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/move_plans.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

member_id subject_of(const cloud_job& job) { return job.record.members.front(); }

using disk_test = std::function<bool(const assigned_disk&)>;

std::vector<assigned_disk> disks_of(const cloud_job& job, const disk_test& selects) {
  auto out = find_assignment(job.records(), subject_of(job)).value_or(assignment{}).disks;
  std::erase_if(out, std::not_fn(selects));
  return out;
}

outcome<void> advance_disks(const cloud_job& job, const disk_test& selects, disk_state to) {
  return job.edit([&](cloud_edit& cloud) {
    if (auto* member = cloud.find(subject_of(job)))
      for (auto& disk : member->disks)
        if (selects(disk)) disk.state = std::max(disk.state, to);
  });
}

/// Whether Ceph can do without these disks now. Without `force`, it also has Ceph move their data. Blocks.
outcome<void> check_disks_dispensable(const cloud_job& job, const disk_test& selects, std::set<int>& drained) {
  auto& ceph = job.host.ceph;
  auto known = TRY(ceph.osds());
  std::vector<int> used, running;
  for (auto& disk : disks_of(job, selects)) {
    auto osd = known[disk.uuid];
    if (osd.has_been_up) used.push_back(osd.number);
    if (osd.is_up) running.push_back(osd.number);
  }
  if (used.empty()) return {};
  if (job.record.request.force)
    return ceph.check_all_data_available().and_then([&] { return ceph.check_may_stop(running); });
  for (int number : used) {
    if (!drained.contains(number)) TRY(ceph.drain_osd(number));
    drained.insert(number);
  }
  // Of a dead disk, Ceph says "safe" only when all copies exist, which another dead disk or member can prevent.
  return running.empty() && job.record.request.action == "replace-disk" ? ceph.check_recovered()
                                                                        : ceph.check_may_destroy(used);
}

outcome<bool> lacks_space(ceph_admin& ceph) {
  auto health = TRY(ceph.health());
  return health.recovery_rate == 0 && std::ranges::any_of(health.checks, [](auto& one) {
           return one.code == "PG_BACKFILL_FULL" || one.code == "PG_RECOVERY_FULL";
         });
}

// Ceph answers from statistics that the OSDs send every five seconds. A "yes" counts when it has outlasted two rounds.
outcome<void> await_disks_dispensable(const cloud_job& job, const disk_test& selects) {
  using clock = std::chrono::steady_clock;
  constexpr std::chrono::seconds confirmation{11}, forced_patience{60}, full_patience{300};
  std::set<int> drained;
  std::optional<clock::time_point> since, full_since;
  return job.retry(job.record.request.force ? forced_patience : long_patience, [&]() -> outcome<void> {
    if (auto verdict = job.context.blocking([&] { return check_disks_dispensable(job, selects, drained); }); !verdict) {
      since.reset();
      full_since =
          job.in_ceph(lacks_space).value_or(false) ? std::optional{full_since.value_or(clock::now())} : std::nullopt;
      if (full_since && clock::now() - *full_since > full_patience)
        return fail(
            fault::wrong_state,
            "The other disks are too full for the data; run \"troupe cloud disk add MEMBER DISK\" for each full one");
      return job.record.request.force ? verdict : tl::unexpected{with_advice(job.records(), verdict.error())};
    }
    if (!since) since = clock::now();
    return clock::now() - *since >= confirmation ? outcome<void>{}
                                                 : not_yet("Waiting for Ceph to confirm that the data is safe");
  });
}

// Only the job marks a disk for erasure, so a cancellation keeps the data.
outcome<void> remove_disks(const cloud_job& job, const disk_test& selects) {
  auto is_pending = [&](const assigned_disk& disk) { return selects(disk) && disk.state != disk_state::removed; };
  if (!disks_of(job, is_pending).empty()) {
    if (!job.record.request.force) TRY(advance_disks(job, is_pending, disk_state::draining));
    TRY(await_disks_dispensable(job, is_pending));
    TRY(advance_disks(job, is_pending, disk_state::removed));
  }
  return job.await(long_patience, [&](const snapshot& records) -> outcome<void> {
    for (auto& disk : find_assignment(records, subject_of(job)).value_or(assignment{}).disks)
      if (selects(disk)) return not_yet("Erasing " + present_path(status_of(records, subject_of(job)), disk));
    return {};
  });
}

// ---- a member that runs

outcome<void> move_shared_volumes(const cloud_job& job, const member_facts& from) {
  for (auto plan = plan_volume_failover(job.records(), from.id, false); const auto& one : plan) {
    if (one.to.empty()) continue;
    auto request = [&](request_builder ask) {
      ask.setPool(one.volume.pool);
      auto move = ask.initMoveVolume();
      move.setFrom(from.name);
      move.setTo(shown_location(job.records(), location_of_member(one.to.front())));
    };
    TRY(job.finish(from.id, job.ask(from.id, one.volume.name, request, one.volume.project)));
  }
  return {};
}

outcome<void> evacuate_leaving(const cloud_job& job) {
  auto member = find_member(job.records(), subject_of(job));
  if (!member || member->state == member_state::LEAVING) return {};
  if (member->state != member_state::EVACUATED) TRY(change_member_state(job, *member, "evacuate"));
  TRY(move_shared_volumes(job, *member));
  if (auto things = things_at(job.records(), member->location()); !things.empty())
    return fail(fault::in_use, things.front().second + " is still on " + member->name + "; move or delete it");
  return plan_member_removal(job.records(), *job.head, member->name, false).map([](auto&&) {});
}

outcome<void> hand_over_control(const cloud_job& job) {
  TRY(job.edit([&](cloud_edit& cloud) {
    if (auto* member = cloud.find(subject_of(job))) member->leaving = true;
  }));
  TRY(await_coordinator(job));
  return job.await(std::chrono::minutes{10}, [&](const snapshot& records) {
    return find_assignment(records, subject_of(job)).value_or(assignment{}).control == control_role::none
               ? outcome<void>{}
               : not_yet("Its monitor and database servers are needed until the others all run");
  });
}

// ---- a member that is lost

// A forced removal takes the instances over without starting them, so a failover that is due comes first.
outcome<void> await_failover(const cloud_job& job) {
  auto id = subject_of(job);
  if (server_number(job.records(), "cluster.healing_threshold") == 0 || !find_lease(job.records(), id)) return {};
  TRY(job.await(long_patience, [&](const snapshot& records) {
    auto lease = find_lease(records, id);
    return !lease || is_revoked(lease) ? outcome<void>{} : not_yet("Its lease has not run out yet");
  }));
  if (!find_member(job.records(), id)) return {};
  auto begun =
      job.context.ask<operation_record>(role::moves, heal_member{id, heal_member::cause::operator_asks, job.head});
  if (!begun && begun.error().code != fault::precondition) // that one: there is nothing to fail over
    return tl::unexpected{begun.error()};
  if (begun)
    static_cast<void>(job.context.await(id_of(*begun), on_cancel::cancel)); // what cannot fail over has a warning
  return job.context.is_cancelled() ? job_cancelled() : outcome<void>{};
}

outcome<void> leave_cluster(const cloud_job& job, bool force) {
  TRY(job.edit([&](cloud_edit& cloud) {
    if (auto* it = cloud.find(subject_of(job))) it->keeps_disks = job.record.request.keep_disks;
  }));
  auto member = find_member(job.records(), subject_of(job));
  return member ? remove_member(job, *member, force) : outcome<void>{};
}

outcome<void> await_forgotten(const cloud_job& job) {
  TRY(job.await(std::chrono::minutes{10}, [&](const snapshot& records) {
    auto member = find_assignment(records, subject_of(job));
    return member && !(member->keeps_disks && member->released)
               ? not_yet("Ceph or OVN still have it; see troupe cloud status")
               : outcome<void>{};
  }));
  return await_coordinator(job);
}

// The old disk of a replacement is the last of its job.
bool is_replaced(const cloud_job& job, const assigned_disk& disk) {
  return job.record.request.action == "replace-disk" && disk.uuid == job.record.disks.back().uuid;
}

bool is_named(const cloud_job& job, const assigned_disk& disk) {
  return !is_replaced(job, disk) && std::ranges::count(job.record.disks, disk.uuid, &assigned_disk::uuid) > 0;
}

// Ends an interrupted removal of these disks.
outcome<void> keep_draining_disks(const cloud_job& job) {
  auto is_draining = [&](auto& disk) { return is_named(job, disk) && disk.state == disk_state::draining; };
  for (auto& kept : disks_of(job, is_draining)) {
    auto osd = TRY(job.in_ceph([&](auto& ceph) { return ceph.osds(); }))[kept.uuid];
    if (osd.has_been_up) TRY(job.in_ceph([&](auto& ceph) { return ceph.refill_osd(osd.number); }));
    TRY(job.edit([&](cloud_edit& cloud) {
      if (auto* member = cloud.find(subject_of(job)))
        for (auto& disk : member->disks)
          if (disk.uuid == kept.uuid && is_draining(disk))
            disk.state = osd.has_been_up ? disk_state::active : disk_state::creating;
    }));
  }
  return {};
}

// Another disk of the member may be dead, and be the reason for adding these.
outcome<void> await_named_disks(const cloud_job& job) {
  return job.retry(std::chrono::minutes{10}, [&]() -> outcome<void> {
    auto known = TRY(job.in_ceph([&](auto& ceph) { return ceph.osds(); }));
    auto member = find_assignment(job.records(), subject_of(job)).value_or(assignment{});
    auto is_pending = [&](auto& disk) {
      return is_named(job, disk) && (disk.state != disk_state::active || !known[disk.uuid].is_up);
    };
    if (std::ranges::none_of(member.disks, is_pending)) return {};
    auto status = status_of(job.records(), member.id);
    if (status.revision != member.revision || status.problem.empty()) return not_yet("Waiting for the OSDs");
    return fail(status.is_fatal ? fault::invalid : fault::unavailable,
                job.record.request.member + ": " + status.problem);
  });
}

outcome<void> add_disks(const cloud_job& job) {
  TRY(keep_draining_disks(job));
  TRY(job.edit([&](cloud_edit& cloud) {
    auto* member = cloud.find(subject_of(job));
    if (!member) return;
    ++member->revision;              // restarts an OSD that has crashed too often
    for (auto& disk : member->disks) // at once, or a single server would get a further copy
      if (is_replaced(job, disk)) disk.state = std::max(disk.state, disk_state::draining);
    for (auto& disk : job.record.disks)
      if (is_named(job, disk) && std::ranges::count(member->disks, disk.uuid, &assigned_disk::uuid) == 0) {
        member->disks.push_back(disk);
        cloud.events.emplace_back("cloud-disk-added",
                                  config_map{{"member", job.record.request.member}, {"path", disk.path}});
      }
  }));
  TRY(await_named_disks(job));
  return await_coordinator(job);
}

} // namespace

cloud_steps removal_steps(const job_record& job) {
  auto& name = job.request.member;
  cloud_step forget{"forget",
                    "Remove " + name + " from Ceph and OVN" + (job.request.keep_disks ? ", but for its OSDs" : ""),
                    await_forgotten};
  if (job.is_lost)
    return {{"failover", "Start the instances of " + name + " on other members", await_failover},
            {"leave", "Remove " + name + " from the cluster, with what is on its local pools",
             [](auto& it) { return leave_cluster(it, true); }},
            forget};
  return {
      {"evacuate", "Move the instances off " + name, evacuate_leaving},
      {"disks", job.request.force ? "Erase its Ceph disks" : "Move the data off its Ceph disks, and erase them",
       [](auto& it) { return remove_disks(it, [](auto&) { return true; }); }},
      {"control", "Move its monitor and database servers", hand_over_control},
      {"services", "Stop its services",
       [](auto& it) { return it.assign({subject_of(it)}, [](assignment& member) { member.released = true; }); }},
      {"leave", "Remove " + name + " from the cluster", [](auto& it) { return leave_cluster(it, false); }},
      forget,
  };
}

cloud_steps disk_steps(const job_record& job) {
  if (job.request.action == "add-disks") return {{"disks", "Add the disks to Ceph", add_disks}};
  if (job.request.action == "replace-disk")
    return {{"new", "Add the new disk to Ceph", add_disks},
            {"old", "Wait until Ceph has copied the data, and remove the old disk",
             [](auto& it) { return remove_disks(it, [&](auto& disk) { return is_replaced(it, disk); }); }}};
  return {{"disks", job.request.force ? "Erase the disks" : "Move the data off the disks, and erase them",
           [](auto& it) { return remove_disks(it, [&](auto& disk) { return is_named(it, disk); }); }}};
}

} // namespace troupe::cloud
