#include "gateway/apply/application_notes.hpp"

#include "actors/instances/plans/image_volumes.hpp"
#include "actors/records/volume_records.hpp"
#include "gateway/apply/dependencies.hpp"

namespace troupe {
namespace {

device_map devices_after(device_map devices, const field_changes& changes) {
  for (const auto& one : changes)
    if (one.path.size() == 3 && one.path[0] == "devices")
      devices[one.path[1]][one.path[2]] = one.after.is_string() ? one.after.get<std::string>() : "";
  return devices;
}

bool has_same_data(const device_map& devices, const config_map& disk) {
  return std::ranges::any_of(devices, [&](const auto& other) {
    return get(other.second, "pool") == get(disk, "pool") && get(other.second, "source") == get(disk, "source");
  });
}

bool is_declared_source(const change_set& changes, const std::string& volume) {
  for (const auto& entry : changes.declared)
    for (const auto& [path, value] : entry.values)
      if (path[0] == "devices" && path.back() == "source" && value == volume) return true;
  return false;
}

} // namespace

std::vector<std::string> application_notes(const declared_resource& entry, const nlohmann::json& live,
                                           const field_changes& changes) {
  const auto config = live.value("config", config_map{});
  const auto before = live.value("expanded_devices", device_map{}), after = devices_after(before, changes);
  std::vector<std::string> out;
  for (const auto& [name, disk] : before)
    if (is_custom_disk(disk) && !has_same_data(after, disk))
      out.push_back(entry.of.title() + " no longer has the data of " + std::string{get(disk, "path")} +
                    ", which stays in the volume " + disk.at("source"));
  const auto known = volume_paths_on_root_disk(config, before);
  for (const auto& path : volume_paths_on_root_disk(config, after))
    if (std::ranges::count(known, path) == 0)
      out.push_back(entry.of.title() + " gets no volume for " + path +
                    ", so that data goes to its root disk, and `troupe update` is refused");
  if (value_at(entry.values, {"state"}) == "started" && live.value("status", "") == "Stopped" &&
      has_declared_state(live, "started"))
    out.push_back(entry.of.title() + " has completed, and does not run again until you start it");
  return out;
}

std::vector<std::string> left_volume_notes(const resource_ref& former, const nlohmann::json& live,
                                           const change_set& changes) {
  const bool has_successor = std::ranges::any_of(
      changes.changes, [](const auto& one) { return one.action == "create" && one.of.type == "instance"; });
  std::vector<std::string> out;
  if (!has_successor && !changes.includes("delete", former)) return out;
  for (const auto& [name, disk] : live.value("devices", device_map{})) {
    if (!name.starts_with("volume-") || !is_custom_disk(disk) || !disk.contains("initial.copy") ||
        is_declared_source(changes, disk.at("source")))
      continue;
    out.push_back(former.title() + " has the data of " + std::string{get(disk, "path")} + " in the volume " +
                  disk.at("source") + ", which stays");
    if (has_successor)
      out.back() += ". A new instance does not get that data, unless it mounts the volume (in Compose, as external)";
  }
  return out;
}

} // namespace troupe
