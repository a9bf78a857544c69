// The steps of the maintenance of one member, and of a rolling upgrade.

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/control_plan.hpp"
#include "backends/cloud/ovn_central.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

outcome<void> set_evacuated(const cloud_job& job, bool evacuates) {
  auto member = find_member(job.records(), job.record.members.front());
  if (!member) return fail(fault::not_found, "The member has left the cluster");
  if (member->state == (evacuates ? member_state::EVACUATED : member_state::ACTIVE)) return {};
  return change_member_state(job, *member, evacuates ? "evacuate" : "restore");
}

outcome<void> hold_data_of(const cloud_job& job, bool holds) {
  auto member = find_assignment(job.records(), job.record.members.front()).value_or(assignment{});
  return member.disks.empty() ? outcome<void>{}
                              : job.in_ceph([&](auto& ceph) { return ceph.set_noout(member.service_name, holds); });
}

outcome<void> check_dispensable(const cloud_job& job) {
  auto id = job.record.members.front();
  bool has_stopped = find_assignment(job.records(), id).value_or(assignment{}).maintenance;
  return job.record.request.force || has_stopped ? outcome<void>{} : await_may_stop(job, id, true, true);
}

outcome<void> set_maintenance(const cloud_job& job, bool on) {
  TRY(job.edit([&](cloud_edit& cloud) {
    if (auto* member = cloud.find(job.record.members.front())) member->maintenance = on;
    cloud.events.emplace_back(on ? "cloud-maintenance-entered" : "cloud-maintenance-exited",
                              config_map{{"member", job.record.request.member}});
  }));
  return job.await_members(job.record.members);
}

outcome<void> stop_for_maintenance(const cloud_job& job) {
  TRY(check_dispensable(job)); // the evacuation may have taken long
  if (!find_assignment(job.records(), job.record.members.front()).value_or(assignment{}).maintenance)
    TRY(hold_data_of(job, true));
  return set_maintenance(job, true);
}

// ---- upgrades

/// Raises a counter of the member, unless it has yet to act on the last request.
outcome<void> request_action(const cloud_job& job, member_id id, uint32_t assignment::*asked,
                             uint32_t member_status::*done) {
  return job.edit([&](cloud_edit& cloud) {
    if (auto* member = cloud.find(id); member && member->*asked == status_of(cloud.records, id).*done)
      ++(member->*asked);
  });
}

outcome<void> install_packages(const cloud_job& job, member_id id) {
  TRY(request_action(job, id, &assignment::installs, &member_status::installs));
  TRY(job.await(std::chrono::hours{2}, [&](const snapshot& records) -> outcome<void> {
    auto status = status_of(records, id);
    if (status.installs != find_assignment(records, id).value_or(assignment{}).installs) return not_yet("apt-get runs");
    return status.install_problem.empty() ? outcome<void>{} : fail(fault::backend_failed, status.install_problem);
  }));
  return job.await_members({id});
}

// A cloud without redundancy pauses during the restart.
outcome<void> restart_control(const cloud_job& job, member_id id) {
  auto members = all_assignments(job.records());
  if (find_assignment(job.records(), id).value_or(assignment{}).control == control_role::none) return {};
  if (static_cast<size_t>(std::ranges::count(members, control_role::active, &assignment::control)) >=
      control_members_wanted)
    TRY(await_may_stop(job, id, true, false));
  TRY(request_action(job, id, &assignment::control_restarts, &member_status::control_restarts));
  return job.await_members({id});
}

outcome<void> restart_disks(const cloud_job& job, member_id id) {
  if (auto spec = job.spec(); spec.crush_type != "osd" && spec.replicas > 1) TRY(await_may_stop(job, id, false, true));
  auto before = status_of(job.records(), id);
  TRY(request_action(job, id, &assignment::disk_restarts, &member_status::disk_restarts));
  TRY(job.await_members({id}));
  for (const auto& osd :
       status_of(job.records(), id).osds) // the new release may do the same to the other members' disks
    if (!osd.problem.empty() && osd_of(before, {osd.uuid}).problem.empty())
      return fail(fault::backend_failed, osd.problem);
  return {};
}

outcome<void> finish_upgrade(const cloud_job& job) {
  auto own = own_share(job.records(), job.host.with.dir);
  if (!own) return fail(fault::not_found, "This member has no part in the cloud");
  for (auto& member : own->members)
    if (status_of(job.records(), member.id).versions != status_of(job.records(), own->members.front().id).versions)
      return fail(fault::wrong_state, "The members have different versions of Ceph or OVN; see troupe cloud status");
  if (own->spec.has_ceph) TRY(job.in_ceph([&](auto& ceph) { return ceph.finish_upgrade(); }));
  if (own->spec.has_ovn()) TRY(job.context.blocking([&] { return convert_databases(*own); }));
  return job.context.commit({{}, {}, {cloud_event(*job.head, "cloud-upgraded")}});
}

} // namespace

cloud_steps maintenance_steps(const job_record& job) {
  auto& name = job.request.member;
  if (job.request.action == "enter-maintenance")
    return {{"check", "Check that the cloud can do without " + name, check_dispensable},
            {"evacuate", "Evacuate " + name, [](auto& it) { return set_evacuated(it, true); }},
            {"services", "Stop its services, and keep Ceph from moving its data", stop_for_maintenance}};
  return {{"services", "Start the services of " + name, [](auto& it) { return set_maintenance(it, false); }},
          {"data", "Let Ceph move its data again", [](auto& it) { return hold_data_of(it, false); }},
          {"restore", "Bring its instances back", [](auto& it) { return set_evacuated(it, false); }}};
}

// Ceph wants all monitors upgraded before any OSD.
cloud_steps upgrade_steps(const snapshot& records, const job_record& job) {
  cloud_steps out;
  auto add = [&](const std::string& id, const std::string& title, outcome<void> (*run)(const cloud_job&, member_id)) {
    for (auto member : job.members)
      out.push_back({id + '-' + std::to_string(member), title + shown_location(records, location_of_member(member)),
                     [run, member](const cloud_job& it) { return run(it, member); }});
  };
  if (!job.request.skip_install) add("install", "Upgrade the packages of ", install_packages);
  add("control", "Restart the monitor and database servers of ", restart_control);
  add("disks", "Restart the OSDs of ", restart_disks);
  out.push_back({"finish", "Upgrade the data formats of Ceph and OVN", finish_upgrade});
  return out;
}

} // namespace troupe::cloud
