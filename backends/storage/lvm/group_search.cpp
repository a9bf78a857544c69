#include "backends/storage/lvm/group_search.hpp"

#include "backends/storage/lvm/lvm_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::string_view absent_disk = "[unknown]";

// `rows`: one for each device that has the physical volume. All but the one that LVM prefers have the attribute d.
void add_physical_volume(found_group& group, const std::vector<config_map>& rows,
                         const std::vector<std::string>& own_disks) {
  std::string preferred, copy, own;
  for (const auto& row : rows) {
    std::string device{get(row, "pv_name")};
    // With binary_values_as_numeric in lvm.conf, a disk that is present has "0".
    if (auto missing = get(row, "pv_missing"); !missing.empty() && missing != "0") group.is_degraded = true;
    if (std::ranges::count(own_disks, device) > 0) own = device;
    (get(row, "pv_attr").starts_with('d') ? copy : preferred) = device;
  }
  if (!own.empty()) {
    group.disks.push_back(own);
  } else if (!preferred.empty() && preferred != absent_disk) {
    group.disks.push_back(preferred);
    if (!copy.empty()) group.copies.emplace(preferred, copy);
  }
}

} // namespace

outcome<std::vector<found_group>> groups_named(const std::string& name, const std::vector<std::string>& own_disks) {
  auto words = lvm_report("pvs", "pv_name,pv_uuid,pv_attr,pv_missing,vg_name,vg_uuid", "--all");
  std::map<std::string, std::map<std::string, std::vector<config_map>>> rows_by_uuids;
  for (auto rows = TRY(lvm_rows(run_lvm(std::move(words), {}), "pv")); auto& row : rows)
    if (get(row, "vg_name") == name) rows_by_uuids[row["vg_uuid"]][row["pv_uuid"]].push_back(row);
  std::vector<found_group> out;
  for (const auto& [uuid, physical_volumes] : rows_by_uuids) {
    found_group group{name, uuid, {}, false, {}};
    for (const auto& [pv_uuid, rows] : physical_volumes) add_physical_volume(group, rows, own_disks);
    if (!group.disks.empty()) out.push_back(std::move(group));
  }
  return out;
}

outcome<std::vector<found_group>> groups_with_tagged_volume(std::vector<found_group> groups, const std::string& tag) {
  std::vector<found_group> out;
  for (auto& group : groups) {
    auto volumes = TRY(lvm_rows(run_lvm(lvm_report("lvs", "lv_tags", group.name), group.disks), "lv"));
    auto has_tag = [&](const config_map& row) { return std::ranges::count(words_of(get(row, "lv_tags")), tag) > 0; };
    if (std::ranges::any_of(volumes, has_tag)) out.push_back(std::move(group));
  }
  return out;
}

// LVM would refuse this itself, but later commands see only the group's disks. It prefers a device that active volumes
// use, and that is the current one.
outcome<void> require_unambiguous_disks(const found_group& group) {
  for (const auto& [disk, copy] : group.copies) {
    const bool is_unused = open_path(disk, O_RDONLY | O_EXCL).has_value();
    if (is_unused)
      return fail(fault::wrong_state, "The disks " + disk + " and " + copy + " of the volume group " + group.name +
                                          " are copies of each other. Detach the one that is not current, or make it a "
                                          "group of its own with vgimportclone");
  }
  return {};
}

} // namespace troupe
