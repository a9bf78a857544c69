#include "actors/cloud/damage.hpp"

#include "actors/cloud/coordinator.hpp"
#include "actors/cluster/membership.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

std::string run_cloud(const std::string& words) { return "run \"troupe cloud " + words + '"'; }

void add_disk_damage(names& out, const snapshot& records, const assignment& member, const member_status& status) {
  auto name = name_of(records, member);
  for (const auto& disk : member.disks) {
    auto osd = osd_of(status, disk);
    auto which = name + ' ' + (osd.number < 0 ? disk.uuid : "osd." + std::to_string(osd.number));
    if (!osd.problem.empty() || osd.smart == "failing")
      out.push_back(name + ": " +
                    (osd.problem.empty() ? "SMART reports that " + osd.device + " is failing" : osd.problem) + "; " +
                    run_cloud("disk replace " + which + " DISK") + ", or without a new disk " +
                    run_cloud("disk remove " + which + " --force"));
    else if (disk.state == disk_state::draining && !find_job(records))
      out.push_back(name + ": The removal of " + present_path(status, disk) +
                    " was interrupted; repeat it, or to keep the disk " +
                    run_cloud("disk add " + name + ' ' + present_path(status, disk)));
  }
}

void add_member_damage(names& out, const snapshot& records, const assignment& member) {
  auto name = name_of(records, member);
  if (!find_member(records, member.id))
    return out.push_back(member.keeps_disks ? "The OSDs of " + name + " wait for their host; " + run_cloud("add") +
                                                  ", or to give them up " + run_cloud("remove " + name + " --force")
                                            : name + " is not yet removed from Ceph and OVN");
  if (!is_online(records, member.id))
    return out.push_back(name + " is offline; " +
                         (is_lost(records, member, false) ? "" : "start it, or if it is lost for good ") +
                         run_cloud("remove " + name + " --force") + " or " + run_cloud("add --replace " + name));
  auto status = status_of(records, member.id);
  add_disk_damage(out, records, member, status);
  for (const auto& [service, problem] : status.services)
    out.push_back(name + ": " + problem +
                  (has_word("mon ovn-central", service) ? "; if that lasts, " + run_cloud("recover") : ""));
  if (status.services.empty() && !status.problem.empty() && !status.lacks_only_disks)
    out.push_back(name + ": " + status.problem);
  if (has_moved(records, member))
    out.push_back(name + " has another address than its services, which use " + member.host() + "; " +
                  run_cloud("recover"));
  if (member.leaving && !find_job(records))
    out.push_back("The removal of " + name + " was interrupted; " + run_cloud("remove " + name));
}

} // namespace

bool is_lost(const snapshot& records, const assignment& member, bool or_offline) {
  auto known = find_member(records, member.id);
  return !known || is_shut_out(records, known->fingerprint) || (or_offline && !known->online);
}

bool lacks_control_quorum(const snapshot& records, bool or_offline) {
  size_t voters = 0, left = 0;
  for (const auto& one : all_assignments(records)) {
    if (one.control == control_role::none) continue;
    ++voters;
    left += !is_lost(records, one, or_offline);
  }
  return voters > 0 && 2 * left <= voters;
}

bool has_moved(const snapshot& records, const assignment& member) {
  auto known = find_member(records, member.id);
  return known && assignment{.address = known->address}.host() != member.host();
}

bool needs_recovery(const snapshot& records) {
  return lacks_control_quorum(records, false) ||
         std::ranges::any_of(all_assignments(records), [&](auto& one) { return one.held || has_moved(records, one); });
}

names damage_in(const snapshot& records) {
  names out;
  auto spec = find_spec(records).value_or(cloud_spec{});
  auto members = all_assignments(records);
  if (lacks_control_quorum(records, false) || std::ranges::any_of(members, &assignment::held))
    out.push_back("The monitors and database servers must be rebuilt; " + run_cloud("recover"));
  else if (lacks_control_quorum(records, true))
    out.push_back(
        "The monitors and database servers lack a quorum; start their members, or if these are lost for good " +
        run_cloud("recover --force"));
  for (const auto& member : members) add_member_damage(out, records, member);
  if (!spec.lowered_pools.empty())
    out.push_back("Ceph acknowledges writes that have a single copy (min_size 1), until it has two of all data");
  if (find_job(records)) return out;
  if (spec.has_ceph && is_in_service(spec, members) &&
      !holds_all_copies(storage_hosts_of(records, members), {spec.crush_type, spec.replicas}))
    out.push_back("Too few failure domains have disks for Ceph's " + std::to_string(spec.replicas) + " copies; " +
                  run_cloud("add") + ", or for a member that lacks a disk " + run_cloud("disk add MEMBER DISK"));
  if (spec.upgrading) out.push_back("The upgrade was interrupted; " + run_cloud("upgrade --skip-install"));
  if (!spec.adding.empty())
    out.push_back("The addition of a service was interrupted; " + run_cloud("service add " + spec.adding));
  if (spec.state == cloud_state::stopped && is_in_service(spec, members))
    out.push_back("The shutdown or the start was interrupted, and failover is off; " + run_cloud("start"));
  return out;
}

names obstacles_in(const snapshot& records) {
  auto out = damage_in(records);
  for (const auto& member : all_assignments(records))
    if (auto known = find_member(records, member.id);
        known && known->online && !member.leaving && (member.maintenance || is_evacuated(*known)))
      out.push_back(known->name + (member.maintenance ? " is in maintenance" : " is evacuated") + "; to end that, " +
                    run_cloud("maintenance exit " + known->name));
  return out;
}

std::string full_ceph_advice(const ceph_health& health) {
  if (std::ranges::count(health.checks, "OSD_FULL", &ceph_check::code) == 0) return {};
  return "Ceph is full, and takes no writes; delete stopped instances, volumes, snapshots or the trash, or for each "
         "member with a full disk, " +
         run_cloud("disk add MEMBER DISK");
}

error with_advice(const snapshot& records, error why) {
  for (const auto& sentence : obstacles_in(records)) why.message += ". " + sentence;
  return why;
}

} // namespace troupe::cloud
