// The steps of the maintenance of one member, and of rolling reboots and upgrades.

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/control_plan.hpp"
#include "actors/cloud/damage.hpp"
#include "backends/cloud/ovn_central.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

assignment assignment_of(const cloud_job& job, member_id id) {
  return find_assignment(job.records(), id).value_or(assignment{});
}

template <bool Evacuates>
outcome<void> set_evacuated(const cloud_job& job, member_id id) {
  auto member = find_member(job.records(), id);
  if (!member) return fail(fault::not_found, "The member has left the cluster");
  if (member->state == (Evacuates ? member_state::EVACUATED : member_state::ACTIVE)) return {};
  if (!Evacuates && job.spec().has_ceph) {
    if (auto full = full_ceph_advice(TRY(job.in_ceph([](auto& ceph) { return ceph.health(); }))); !full.empty())
      return fail(fault::wrong_state, full);
    TRY(check_ceph_pools(job, id));
  }
  return change_member_state(job, *member, Evacuates ? "evacuate" : "restore");
}

template <bool Holds>
outcome<void> hold_data_of(const cloud_job& job, member_id id) {
  auto member = assignment_of(job, id);
  return member.disks.empty() ? outcome<void>{}
                              : job.in_ceph([&](auto& ceph) { return ceph.set_noout(member.service_name, Holds); });
}

outcome<void> check_dispensable(const cloud_job& job, member_id id) {
  return job.record.request.force || assignment_of(job, id).maintenance ? outcome<void>{}
                                                                        : await_may_stop(job, id, true, true);
}

template <bool On>
outcome<void> set_maintenance(const cloud_job& job, member_id id) {
  TRY(job.edit([&](cloud_edit& cloud) {
    auto* member = cloud.find(id);
    if (!member) return;
    member->maintenance = On;
    member->reboot_from.clear();
    cloud.events.emplace_back(On ? "cloud-maintenance-entered" : "cloud-maintenance-exited",
                              config_map{{"member", name_of(cloud.records, *member)}});
  }));
  return On ? job.await_members({id}, "host") : job.await_started({id}, "host ovn-chassis");
}

outcome<void> stop_for_maintenance(const cloud_job& job, member_id id) {
  TRY(check_dispensable(job, id)); // the evacuation may have taken long
  if (!assignment_of(job, id).maintenance) TRY(hold_data_of<true>(job, id));
  return set_maintenance<true>(job, id);
}

outcome<void> reboot_host(const cloud_job& job, member_id id) {
  TRY(job.edit([&](cloud_edit& cloud) {
    if (auto* member = cloud.find(id); member && member->reboot_from.empty())
      member->reboot_from = status_of(cloud.records, id).boot_id;
  }));
  auto former = assignment_of(job, id).reboot_from;
  auto done = job.await(std::chrono::hours{1}, [&](const snapshot& records) -> outcome<void> {
    auto status = status_of(records, id);
    if (status.boot_id != former && is_online(records, id)) return {};
    if (status.services.contains("host")) return fail(fault::backend_failed, status.services["host"]);
    return not_yet("Waiting for the host");
  });
  if (!done)
    TRY(job.edit([&](cloud_edit& cloud) {
      if (auto* member = cloud.find(id)) member->reboot_from.clear();
    }));
  return done;
}

cloud_step step_for(member_id id, std::string kind, std::string title,
                    outcome<void> (*run)(const cloud_job&, member_id)) {
  return {std::move(kind), std::move(title), [run, id](const cloud_job& job) { return run(job, id); }};
}

cloud_steps entry_steps(member_id id, const std::string& name) {
  return {step_for(id, "check", "Check that the cloud can do without " + name, check_dispensable),
          step_for(id, "evacuate", "Evacuate " + name, set_evacuated<true>),
          step_for(id, "services", "Stop its services, and keep Ceph from moving its data", stop_for_maintenance)};
}

cloud_steps exit_steps(member_id id, const std::string& name) {
  return {step_for(id, "services", "Start the services of " + name, set_maintenance<false>),
          step_for(id, "data", "Let Ceph move its data again", hold_data_of<false>),
          step_for(id, "restore", "Bring its instances back", set_evacuated<false>)};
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
  return job.await_members({id}, "host");
}

// A new revision makes each member read its versions again, and follow the spec.
outcome<void> refresh_members(const cloud_job& job) {
  TRY(job.edit([](cloud_edit& cloud) {
    for (auto& member : cloud.members) ++member.revision;
  }));
  return job.await_members(job.record.members, "host ovn-chassis");
}

outcome<void> check_same_versions(const cloud_job& job) {
  for (auto id : job.record.members)
    if (status_of(job.records(), id).versions != status_of(job.records(), job.record.members.front()).versions)
      return fail(fault::wrong_state,
                  "The members have different versions of Ceph or OVN; see troupe cloud status -c nv");
  return {};
}

// Meanwhile, an ovn-controller keeps its flows unless it has the release of ovn-northd.
outcome<void> begin_restarts(const cloud_job& job) {
  TRY(refresh_members(job));
  TRY(check_same_versions(job));
  bool sets_noout = job.spec().has_ceph && !TRY(job.in_ceph([](auto& ceph) { return ceph.has_noout(); }));
  TRY(job.edit([&](cloud_edit& cloud) {
    cloud.spec.upgrading = true;
    cloud.spec.upgrade_sets_noout |= sets_noout;
  }));
  if (sets_noout) TRY(job.in_ceph([](auto& ceph) { return ceph.set_noout("", true); }));
  return refresh_members(job);
}

// A cloud without redundancy pauses during the restart.
outcome<void> restart_control(const cloud_job& job, member_id id) {
  auto members = all_assignments(job.records());
  if (find_assignment(job.records(), id).value_or(assignment{}).control == control_role::none) return {};
  if (static_cast<size_t>(std::ranges::count(members, control_role::active, &assignment::control)) >=
      control_members_wanted)
    TRY(await_may_stop(job, id, true, false));
  TRY(request_action(job, id, &assignment::control_restarts, &member_status::control_restarts));
  return job.await_members({id}, "host mon ovn-central");
}

outcome<void> restart_disks(const cloud_job& job, member_id id) {
  if (auto spec = job.spec(); spec.crush_type != "osd" && spec.replicas > 1) TRY(await_may_stop(job, id, false, true));
  auto before = status_of(job.records(), id);
  TRY(request_action(job, id, &assignment::disk_restarts, &member_status::disk_restarts));
  TRY(job.await_members({id}, "host osd ovn-chassis"));
  // The new release may do the same to the other members' disks.
  for (auto after = status_of(job.records(), id); const auto& osd : after.osds)
    if (!osd.problem.empty() && osd_of(before, {osd.uuid}).problem.empty())
      return fail(fault::backend_failed, osd.problem);
  return {};
}

outcome<void> convert_schemas(const cloud_job& job) {
  auto own = own_share(job.records(), job.host.with.dir);
  if (!own) return fail(fault::not_found, "This member has no part in the cloud");
  if (own->spec.has_ovn()) TRY(job.context.blocking([&] { return convert_databases(*own); }));
  return job.await_members(job.record.members, "ovn-northd mgr mds");
}

outcome<void> finish_upgrade(const cloud_job& job) {
  TRY(check_same_versions(job));
  if (job.spec().has_ceph) TRY(job.in_ceph([](auto& ceph) { return ceph.finish_upgrade(); }));
  if (job.spec().upgrade_sets_noout) TRY(job.in_ceph([](auto& ceph) { return ceph.set_noout("", false); }));
  TRY(job.edit([](cloud_edit& cloud) {
    cloud.spec.upgrading = cloud.spec.upgrade_sets_noout = false;
    cloud.events.emplace_back("cloud-upgraded", config_map{});
  }));
  return refresh_members(job);
}

} // namespace

cloud_steps maintenance_steps(const job_record& job) {
  return (job.request.action == "enter-maintenance" ? entry_steps : exit_steps)(job.members.front(),
                                                                                job.request.member);
}

cloud_steps reboot_steps(const snapshot& records, const job_record& job) {
  cloud_steps out;
  for (auto id : job.members) {
    auto name = shown_location(records, location_of_member(id));
    auto add = [&](const cloud_steps& steps, const char* phase) {
      for (const auto& step : steps) out.push_back({step.id + phase + std::to_string(id), step.title, step.run});
    };
    add(entry_steps(id, name), "-before-");
    add({step_for(id, "reboot", "Reboot " + name, reboot_host)}, "-");
    add(exit_steps(id, name), "-after-");
  }
  return out;
}

// Ceph wants all monitors upgraded before any OSD, and OVN its databases before ovn-northd.
cloud_steps upgrade_steps(const snapshot& records, const job_record& job) {
  cloud_steps out;
  auto add = [&](const std::string& id, const std::string& title, outcome<void> (*run)(const cloud_job&, member_id)) {
    for (auto member : job.members)
      out.push_back(step_for(member, id + '-' + std::to_string(member),
                             title + shown_location(records, location_of_member(member)), run));
  };
  if (!job.request.skip_install) add("install", "Upgrade the packages of ", install_packages);
  out.push_back({"prepare", "Keep Ceph from moving data, and OVN from mixing releases", begin_restarts});
  add("control", "Restart the monitor and database servers of ", restart_control);
  out.push_back({"schemas", "Convert OVN's databases", convert_schemas});
  add("disks", "Restart the OSDs and ovn-controller of ", restart_disks);
  out.push_back({"finish", "Enable the features of Ceph's release", finish_upgrade});
  return out;
}

} // namespace troupe::cloud
