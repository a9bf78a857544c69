#include "actors/archives/lost_trash.hpp"

#include "actors/records/project_homes.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/volume_records.hpp"

#include <algorithm>

namespace troupe {
namespace {

template <class Spec>
bool has_spec_named(const std::vector<message<Spec>>& specs, std::string_view name) {
  return std::ranges::any_of(
      specs, [&](const auto& each) { return each.read([&](auto spec) { return view(spec.getName()) == name; }); });
}

bool uses_deleted_network(const snapshot& records, const lost_thing& entry, const config_map& device) {
  auto name = get(device, "network");
  return get(device, "type") == "nic" && !name.empty() && !has_spec_named(entry.networks, name) &&
         !records.get(table::networks, in_project("default", name));
}

bool uses_deleted_volume(const snapshot& records, const lost_thing& entry, const config_map& device,
                         const std::vector<lost_thing>& lost) {
  if (!is_custom_disk(device)) return false;
  auto volume = volume_of_disk(records, entry.project, device);
  auto is_it = [&](const lost_thing& each) {
    return each.custom && each.pool == volume.pool && each.name == volume.name &&
           (each.project == entry.project || each.project == "default");
  };
  return !records.get(table::custom_volumes, volume.key()) && !std::ranges::any_of(lost, is_it);
}

bool is_deleted_profile(const snapshot& records, const lost_thing& entry, const std::string& name) {
  return name != "default" && !has_spec_named(entry.profiles, name) &&
         !records.get(table::profiles, in_project(home_of(records, entry.project, feature::profiles), name));
}

/// Returns the titles of the devices and profiles that it has removed.
std::vector<std::string> drop_references_of(lost_thing& entry, const snapshot& records,
                                            const std::vector<lost_thing>& lost) {
  auto index = *entry.instance;
  auto devices = index.what.instance.read([](auto spec) { return to_map(spec.getDevices()); });
  auto profiles = index.what.instance.read([](auto spec) { return to_vector(spec.getProfiles()); });
  std::vector<std::string> dropped;
  for (auto& [name, device] : devices) {
    if (!uses_deleted_network(records, entry, device) && !uses_deleted_volume(records, entry, device, lost)) continue;
    device = {{"type", "none"}}; // it may have hidden a device of a profile, which stays hidden
    dropped.push_back("Device \"" + name + '"');
  }
  std::erase_if(profiles, [&](const auto& name) {
    bool is_dropped = is_deleted_profile(records, entry, name);
    if (is_dropped) dropped.push_back("Profile \"" + name + '"');
    return is_dropped;
  });
  index.what.instance = changed(index.what.instance, [&](schema::InstanceSpec::Builder spec) {
    fill(spec.initDevices(count(devices)), devices);
    fill(spec.initProfiles(count(profiles)), profiles);
  });
  entry.instance = std::make_shared<const backup_index>(std::move(index));
  return dropped;
}

bool writes_to_used_volume(const snapshot& records, const lost_thing& entry, const config_map& device,
                           const std::vector<lost_thing>& lost) {
  if (!is_custom_disk(device) || is_true(get(device, "readonly"))) return false;
  auto volume = volume_of_disk(records, entry.project, device);
  auto uses_it = [&](const lost_thing& other) {
    if (!other.instance || !trash_id_in(other.name).empty()) return false;
    auto devices = other.instance->what.instance.read([](auto spec) { return to_map(spec.getDevices()); });
    return std::ranges::any_of(
        devices, [&](const auto& each) { return is_disk_of(records, other.project, each.second, volume); });
  };
  return !instances_with_volume(records, volume).empty() || std::ranges::any_of(lost, uses_it);
}

/// Returns the names of the disks that it has made read-only.
std::vector<std::string> protect_used_volumes(lost_thing& entry, const snapshot& records,
                                              const std::vector<lost_thing>& lost) {
  auto index = *entry.instance;
  auto devices = index.what.instance.read([](auto spec) { return to_map(spec.getDevices()); });
  std::vector<std::string> out;
  for (auto& [name, device] : devices) {
    if (!writes_to_used_volume(records, entry, device, lost)) continue;
    device["readonly"] = "true";
    out.push_back(name);
  }
  index.what.instance =
      changed(index.what.instance, [&](auto spec) { fill(spec.initDevices(count(devices)), devices); });
  entry.instance = std::make_shared<const backup_index>(std::move(index));
  return out;
}

} // namespace

void adapt_trash_entries(const snapshot& records, found_things& found) {
  for (auto& it : found.lost) {
    if (trash_id_in(it.name).empty() || !it.instance) continue;
    for (const auto& title : drop_references_of(it, records, found.lost))
      found.left.push_back(title + " of the " + it.title() + ": it refers to a deleted resource");
    for (const auto& name : protect_used_volumes(it, records, found.lost))
      found.left.push_back("The write access of the " + it.title() + " to its disk \"" + name +
                           "\": another instance uses that volume");
  }
}

} // namespace troupe
