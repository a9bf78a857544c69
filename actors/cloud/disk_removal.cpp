#include "actors/cloud/disk_removal.hpp"

#include "actors/cloud/inventory.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {

const host_disk* labelled_device(const inventory& has, const assigned_disk& disk) {
  auto found = std::ranges::find_if(has.disks, [&](auto& one) { return get(one.properties, "osd_uuid") == disk.uuid; });
  return found == has.disks.end() ? nullptr : &*found;
}

outcome<assigned_disk> resolve_disk(const std::string& name, const assignment& member, const member_status& status,
                                    const inventory& has) {
  auto* device = find_disk(has, name);
  std::vector<assigned_disk> matches;
  names meanings;
  for (auto& disk : member.disks) {
    auto number = osd_of(status, disk).number;
    auto id = number < 0 ? disk.uuid : "osd." + std::to_string(number);
    if (name == id || name == disk.uuid) return disk;
    auto* present = labelled_device(has, disk);
    if (present ? present != device : name != disk.path && !(device && device->identity == disk.identity)) continue;
    matches.push_back(disk);
    meanings.push_back(id + (present ? ", which is there now" : ", which is missing"));
  }
  if (matches.size() == 1) return matches.front();
  if (matches.empty())
    return fail(fault::not_found, has.name + " has no Ceph disk " + name + "; see troupe cloud status");
  return fail(fault::invalid, name + " can mean " + joined(meanings, ", or ") + "; name the OSD instead");
}

bool has_space_for_copies(const std::map<std::string, uint64_t>& capacities, uint64_t total, uint32_t copies) {
  uint64_t one_copy = std::max<uint64_t>(total / std::max(copies, 1u), 1), fits = 0;
  for (auto& [domain, capacity] : capacities) fits += std::min(capacity, one_copy);
  return fits >= one_copy * copies;
}

} // namespace troupe::cloud
