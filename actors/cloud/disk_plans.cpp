#include "actors/cloud/disk_plans.hpp"

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/coordinator.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/cloud/disk_removal.hpp"
#include "actors/cloud/inventory.hpp"
#include "actors/cloud/setup_plan.hpp"
#include "actors/records/names.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

constexpr int new_osd = -2; // stands for the number of the disk that a replacement adds
constexpr const char* more_disks_advice = R"(first run "troupe cloud disk add MEMBER DISK" or "troupe cloud add")";

// Such a member erases a disk as soon as it is marked for draining, and reports no labels.
void check_releases_drain(const snapshot& records, findings& into) {
  constexpr const char* last_without_drain = "1.0.39";
  for (auto& member : all_members(records)) {
    auto version = member.record.read([](auto m) { return text(m.getVersion()); });
    if (!member.is_witness && version != release_version() && ::strverscmp(version.c_str(), last_without_drain) <= 0)
      into.problems.push_back(member.name + " has Troupe " + version +
                              ", which erases disks before their data has moved; upgrade it first");
  }
}

tl::unexpected<error> no_ceph() {
  return fail(fault::unsupported, "The cloud has no Ceph; run \"troupe cloud service add ceph\"");
}

/// By failure domain, of the OSDs of that class, or of all. An OSD that an administrator has added counts as a domain
/// of its own.
std::map<std::string, uint64_t> capacities_of(const snapshot& records, const planned_change& plan,
                                              const assignments& remaining, std::map<int, osd_space> space,
                                              const std::string& device_class) {
  auto type = wanted_layout(records, plan.spec, remaining).type;
  std::map<int, std::string> domains;
  for (const auto& member : remaining) {
    auto domain = type == "host"   ? member.service_name
                  : type == "rack" ? std::string{get(plan.spec.crush_domains, member.service_name, member.service_name)}
                                   : "";
    if (member.id == plan.job.members.front()) domains[new_osd] = domain;
    for (const auto& osd : status_of(records, member.id).osds) {
      auto disk = std::ranges::find(member.disks, osd.uuid, &assigned_disk::uuid);
      if (disk == member.disks.end() || disk->state > disk_state::active) space[osd.number].capacity = 0;
      domains[osd.number] = domain;
    }
  }
  std::map<std::string, uint64_t> out;
  for (const auto& [number, osd] : space)
    if (device_class.empty() || osd.device_class == device_class)
      out[domains[number].empty() ? "osd." + std::to_string(number) : domains[number]] += osd.capacity;
  return out;
}

// An estimate that spares a hopeless wait.
outcome<void> check_space_remains(cloud_host& host, planned_change& plan, const assignments& remaining,
                                  const std::map<int, osd_space>& space) {
  auto classes = TRY(host.ceph.device_classes());
  auto holds = [&](const std::string& device_class, uint64_t bytes) {
    return has_space_for_copies(capacities_of(host.with.db.read(), plan, remaining, space, device_class), bytes,
                                plan.spec.replicas);
  };
  uint64_t total = 0;
  for (const auto& [number, osd] : space) total += osd.data;
  if (!holds("", total))
    plan.found.problems.push_back("The other disks that are up lack the space for " +
                                  std::to_string(plan.spec.replicas) + " copies of " +
                                  size_text(total / plan.spec.replicas) + "; " + more_disks_advice);
  std::map<std::string, uint64_t> stored;
  for (const auto& [pool, device_class] : classes) stored[device_class] += TRY(host.ceph.stored_in(pool));
  for (const auto& [pool, device_class] : classes)
    if (!holds(device_class, stored[device_class] * plan.spec.replicas))
      plan.found.problems.push_back("The OSD pool " + pool + " needs more disks of the class " + device_class + "; " +
                                    more_disks_advice);
  return {};
}

void note_erasure(planned_change& plan, const member_status& status, const inventory& has, const assigned_disk& disk) {
  auto osd = osd_of(status, disk);
  auto* device = labelled_device(has, disk);
  add_erased_disk(plan, has.name, device ? device->path : disk.path, disk.uuid);
  auto details = osd.number < 0 ? ""
                                : " (osd." + std::to_string(osd.number) +
                                      (osd.serial.empty() ? "" : ", serial number " + osd.serial) + ')';
  plan.found.notes.push_back(
      has.name + ": " +
      (device ? device->path + " is ERASED"
              : "The disk that was added as " + disk.path + " has no readable label, and is only removed from Ceph") +
      details);
}

/// Validates the removal of some disks of the plan's member, and names them. `has`: from `inventory_with_osds`.
outcome<void> plan_erasure(cloud_host& host, planned_change& plan, const std::vector<assigned_disk>& disks,
                           const inventory& has) {
  auto id = plan.job.members.front();
  auto members = all_assignments(host.with.db.read());
  for (auto status = status_of(host.with.db.read(), id); auto& disk : disks) {
    note_erasure(plan, status, has, disk);
    for (auto& member : members) std::erase_if(member.disks, [&](auto& it) { return it.uuid == disk.uuid; });
  }
  if (!disks.empty()) check_releases_drain(host.with.db.read(), plan.found);
  if (std::ranges::count(disks, disk_state::active, &assigned_disk::state) == 0) return {};
  auto hosts = storage_hosts_of(host.with.db.read(), members);
  auto copies = std::to_string(plan.spec.replicas) + " copies";
  if (hosts.empty())
    plan.found.problems.push_back(std::string{"These are the last disks of Ceph; "} + more_disks_advice);
  else if (plan.job.request.force)
    plan.found.notes.push_back("Ceph has fewer than " + copies + " until it has restored them on other disks");
  else if (!holds_all_copies(hosts, {plan.spec.crush_type, plan.spec.replicas}))
    plan.found.problems.push_back("The other disks have no place for all " + copies + "; " + more_disks_advice +
                                  ", or use --force");
  else
    return check_space_remains(host, plan, members, TRY(host.ceph.space()));
  return {};
}

/// Also describes the member's OSDs that are no physical disks, and the paths in `asked`.
outcome<inventory> inventory_with_osds(const cloud_host& host, const assignment& member,
                                       const std::vector<disk_choice>& asked = {}) {
  names paths;
  for (auto status = status_of(host.with.db.read(), member.id); auto& disk : member.disks)
    paths.push_back(present_path(status, disk));
  for (auto& one : asked)
    if (one.path.starts_with('/')) paths.push_back(one.path);
  return inventory_of(host, member.id, paths);
}

outcome<void> plan_disks_of(cloud_host& host, planned_change& plan, const assignment& member,
                            const std::vector<disk_choice>& asked) {
  if (!plan.spec.has_ceph) return no_ceph();
  if (member.maintenance || member.leaving)
    return fail(fault::wrong_state, "The member is in maintenance, or is leaving");
  if (asked.empty()) return fail(fault::invalid, "No disk is named");
  names paths;
  std::ranges::transform(asked, std::back_inserter(paths), &disk_choice::path);
  auto has = TRY(inventory_of(host, member.id, paths));
  for (auto& one : asked) {
    auto* found = find_disk(has, one.path);
    auto is_it = [&](auto& disk) { return found && !found->identity.empty() && disk.identity == found->identity; };
    if (std::ranges::any_of(plan.job.disks, is_it) || is_it(member.local_disk))
      return fail(fault::invalid, "The disk " + one.path + " is named twice, or belongs to the local pool");
    auto label = found ? get(found->properties, "osd_uuid") : "";
    auto known = std::ranges::find(member.disks, label, &assigned_disk::uuid);
    if (known == member.disks.end())
      known = std::ranges::find_if(member.disks, [&](auto& disk) {
        return is_it(disk) && (disk.state == disk_state::creating || disk.state == disk_state::removed);
      });
    if (known != member.disks.end() && known->state == disk_state::removed)
      return fail(fault::busy, "The disk " + one.path + " is being removed");
    if (known != member.disks.end() && known->state != disk_state::creating)
      plan.found.notes.push_back(has.name + ": " + one.path + " is a disk of Ceph already, and stays with its data");
    plan.job.disks.push_back(known != member.disks.end() ? *known : plan_disk(has, one, "Ceph", plan.found));
    if (known != member.disks.end()) continue;
    check_not_an_osd(host.with.db.read(), has, plan.job.disks.back(), plan);
    add_erased_disk(plan, has.name, one.path, plan.job.disks.back().identity);
  }
  return {};
}

} // namespace

outcome<void> plan_new_disks(cloud_host& host, planned_change& plan) {
  auto member = TRY(online_member(host.with.db.read(), plan));
  return plan_disks_of(host, plan, member, plan.job.request.disks);
}

// A disk that has failed may have no path any more, so its OSD names it too.
outcome<void> plan_disk_removal(cloud_host& host, planned_change& plan) {
  auto member = TRY(online_member(host.with.db.read(), plan));
  if (plan.job.request.disks.empty()) return fail(fault::invalid, "No disk is named");
  auto status = status_of(host.with.db.read(), member.id);
  auto has = TRY(inventory_with_osds(host, member, plan.job.request.disks));
  for (auto& asked : plan.job.request.disks) {
    auto disk = TRY(resolve_disk(asked.path, member, status, has));
    if (std::ranges::count(plan.job.disks, disk.uuid, &assigned_disk::uuid) == 0) plan.job.disks.push_back(disk);
  }
  return plan_erasure(host, plan, plan.job.disks, has);
}

outcome<void> plan_erasure_of_all(cloud_host& host, planned_change& plan, const assignment& member) {
  return member.disks.empty() ? outcome<void>{}
                              : plan_erasure(host, plan, member.disks, TRY(inventory_with_osds(host, member)));
}

// The new disk is encrypted if the old one is, and has its class.
outcome<void> plan_disk_replacement(cloud_host& host, planned_change& plan) {
  auto member = TRY(online_member(host.with.db.read(), plan));
  auto asked = plan.job.request.disks;
  if (asked.size() != 2 || plan.job.request.force)
    return fail(fault::invalid, "A replacement takes the old disk and the new one, and cannot be forced");
  auto status = status_of(host.with.db.read(), member.id);
  auto has = TRY(inventory_with_osds(host, member, asked));
  auto old = TRY(resolve_disk(asked[0].path, member, status, has));
  auto space = TRY(host.ceph.space());
  auto osd = osd_of(status, old);
  auto wanted = asked[1];
  wanted.encrypt |= old.encrypt;
  auto classes = TRY(host.ceph.device_classes());
  bool has_pool = std::ranges::count(classes, space[osd.number].device_class, &config_map::value_type::second) > 0;
  if (wanted.device_class.empty()) wanted.device_class = has_pool ? space[osd.number].device_class : old.device_class;
  TRY(plan_disks_of(host, plan, member, {wanted}));
  if (plan.job.disks.front().uuid == old.uuid) return fail(fault::invalid, "The new disk is the old one");
  plan.job.disks.push_back(old);
  note_erasure(plan, status, has, old);
  const auto* device = find_disk(has, wanted.path);
  if (!osd.problem.empty() || !device || !plan.found.problems.empty()) return {};
  space[new_osd] = {.capacity = device->size / 10 * 9, .device_class = wanted.device_class}; // up to backfillfull_ratio
  space[osd.number].capacity = 0;
  return check_space_remains(host, plan, all_assignments(host.with.db.read()), space);
}

outcome<void> plan_pool(cloud_host& host, planned_change& plan) {
  const auto& asked = plan.job.request;
  if (!plan.spec.has_ceph) return no_ceph();
  TRY(check_plain_name("Storage pool", asked.pool));
  auto osd_pool = TRY(osd_pool_of(host.with.db.read(), asked.pool));
  plan.job.members = online_members(host.with.db.read());
  auto space = TRY(host.ceph.space());
  bool exists = host.with.db.read().get(table::pools, asked.pool).has_value();
  if (auto full = exists ? "" : full_ceph_advice(TRY(host.ceph.health())); !full.empty())
    return fail(fault::wrong_state, full);
  plan.found.notes.push_back(exists ? "Ceph moves the data of " + osd_pool + " in the background"
                                    : "The storage pool " + asked.pool + " is created");
  if (exists && asked.device_class.empty()) return {}; // it only gains disks
  auto stored = exists ? TRY(host.ceph.stored_in(osd_pool)) : 0;
  auto records = host.with.db.read();
  auto capacities = capacities_of(records, plan, all_assignments(records), space, asked.device_class);
  if (!has_space_for_copies(capacities, 0, plan.spec.replicas))
    plan.found.problems.push_back(
        "Fewer than " + std::to_string(plan.spec.replicas) + " failure domains have a working disk" +
        (asked.device_class.empty()
             ? ""
             : " of that class; run \"troupe cloud disk add MEMBER DISK --class " + asked.device_class + '"'));
  else if (!has_space_for_copies(capacities, stored * plan.spec.replicas, plan.spec.replicas))
    plan.found.problems.push_back("The disks of that class lack the space for " + size_text(stored) + "; " +
                                  more_disks_advice);
  return {};
}

} // namespace troupe::cloud
