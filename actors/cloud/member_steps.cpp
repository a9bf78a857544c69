// The steps that remove a member, and that add and remove disks.

#include "actors/cloud/cloud_job.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

member_id subject_of(const cloud_job& job) { return job.record.members.front(); }

outcome<void> await_disks_removed(const cloud_job& job) {
  return job.await(long_patience, [&](const snapshot& records) -> outcome<void> {
    for (auto& disk : find_assignment(records, subject_of(job)).value_or(assignment{}).disks)
      if (disk.state > disk_state::active)
        return not_yet((disk.state == disk_state::draining ? "Ceph is moving the data off " : "Erasing ") + disk.path);
    return {};
  });
}

/// Has Ceph move the data off the disks. With `force` they go at once, as long as Ceph keeps serving all data.
outcome<void> remove_disks(const cloud_job& job, const std::function<bool(const assigned_disk&)>& goes) {
  auto id = subject_of(job);
  bool force = job.record.request.force;
  auto disks = find_assignment(job.records(), id).value_or(assignment{}).disks;
  std::erase_if(disks, [&](auto& disk) {
    return !goes(disk) || disk.state == disk_state::creating || disk.state == disk_state::removed;
  });
  if (force && !disks.empty()) {
    auto known = TRY(job.host.ceph.osds());
    std::vector<int> running;
    for (auto& disk : disks)
      if (known[disk.uuid].is_up) running.push_back(known[disk.uuid].number);
    TRY(job.host.ceph.check_all_data_available());
    TRY(job.host.ceph.check_may_stop(running));
  }
  TRY(job.edit([&](cloud_edit& cloud) {
    if (auto* member = cloud.find(id))
      for (auto& disk : member->disks)
        if (goes(disk)) disk.state = std::max(disk.state, force ? disk_state::removed : disk_state::draining);
  }));
  return await_disks_removed(job);
}

// ---- a member that runs

outcome<void> evacuate_leaving(const cloud_job& job) {
  auto member = find_member(job.records(), subject_of(job));
  if (!member || member->state == member_state::LEAVING) return {};
  if (member->state != member_state::EVACUATED)
    TRY(job.change(member->id, "POST", member_url(member->name) + "/state", {{"action", "evacuate"}}));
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
  auto member = find_member(job.records(), id);
  auto done = member ? job.change(job.self(), "POST", member_url(member->name) + "/failover") : outcome<void>{};
  if (done || done.error().code == fault::busy || done.error().code == fault::unavailable) return done;
  return done.error().code == fault::cancelled ? done : outcome<void>{}; // what cannot fail over has a warning
}

outcome<void> leave_cluster(const cloud_job& job, bool force) {
  auto member = find_member(job.records(), subject_of(job));
  return member ? job.change(job.self(), "DELETE", member_url(member->name) + (force ? "?force=1" : ""))
                : outcome<void>{};
}

outcome<void> await_forgotten(const cloud_job& job) {
  TRY(job.await(std::chrono::minutes{10}, [&](const snapshot& records) {
    return find_assignment(records, subject_of(job)) ? not_yet("Ceph or OVN still have it; see troupe cloud status")
                                                     : outcome<void>{};
  }));
  return await_coordinator(job);
}

bool is_named(const cloud_job& job, const assigned_disk& disk) {
  return std::ranges::count(job.record.disks, disk.uuid, &assigned_disk::uuid) > 0;
}

outcome<void> add_disks(const cloud_job& job) {
  TRY(job.edit([&](cloud_edit& cloud) {
    auto* member = cloud.find(subject_of(job));
    for (auto& disk : job.record.disks)
      if (member && std::ranges::count(member->disks, disk.uuid, &assigned_disk::uuid) == 0) {
        member->disks.push_back(disk);
        cloud.events.emplace_back("cloud-disk-added",
                                  config_map{{"member", job.record.request.member}, {"path", disk.path}});
      }
  }));
  TRY(job.await_members({subject_of(job)}));
  return await_coordinator(job);
}

} // namespace

cloud_steps removal_steps(const job_record& job) {
  auto& name = job.request.member;
  cloud_step forget{"forget", "Remove " + name + " from Ceph and OVN", await_forgotten};
  if (job.is_lost)
    return {{"failover", "Start the instances of " + name + " on other members", await_failover},
            {"leave", "Remove " + name + " from the cluster, with what did not fail over",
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
  return {{"disks", job.request.force ? "Erase the disks" : "Move the data off the disks, and erase them",
           [](auto& it) { return remove_disks(it, [&](auto& disk) { return is_named(it, disk); }); }}};
}

} // namespace troupe::cloud
