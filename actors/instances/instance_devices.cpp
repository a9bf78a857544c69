#include "actors/instances/instance_devices.hpp"

#include "actors/config/built_in_drives.hpp"
#include "actors/config/device_options.hpp"
#include "actors/config/found_devices.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/instance/file_systems.hpp"
#include "backends/storage/size.hpp"
#include "net/names.hpp"

#include <algorithm>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

// The folder that a tenant's source must stay in, if its project names some.
std::string folder_of(std::string_view source, const config_map& rules) {
  if (!is_true(project_value_of(rules, "restricted"))) return {};
  std::string best;
  auto list = project_value_of(rules, "restricted.devices.disk.paths");
  for (auto& folder : list.empty() ? std::vector<std::string>{} : words_of(list)) {
    while (folder.size() > 1 && folder.back() == '/') folder.pop_back();
    bool within = source == folder || (source.starts_with(folder) && source[folder.size()] == '/');
    if (within && folder.size() > best.size()) best = folder;
  }
  return best;
}

// Of a volume that could not be lent: where nothing is, so that drivers treat it as one that is missing.
std::string missing(const config_map& device) {
  return "/nonexistent/" + std::string{get(device, "pool")} + '/' + std::string{get(device, "source")};
}

std::string source_of(const config_map& device, const disk_places& places) {
  if (auto volume = places.volumes.find(device)) return volume->where.path;
  std::string source{get(device, "source")};
  if (!get(device, "pool").empty()) return missing(device);
  return source == "tmpfs:" ? "" : source;
}

uint32_t number(const config_map& device, std::string_view option, int base = 10) {
  return static_cast<uint32_t>(std::strtoul(std::string{option_of(device, option)}.c_str(), nullptr, base));
}

mount_plan mount_of(const std::string& name, const config_map& device, const disk_places& places) {
  mount_plan plan;
  plan.device = name;
  bool tmpfs = get(device, "source") == "tmpfs:", volume = !get(device, "pool").empty();
  plan.source = source_of(device, places);
  if (!volume) plan.beneath = folder_of(plan.source, places.rules);
  plan.path = path_inside(device);
  if (auto size = parse_size(get(device, "size")); tmpfs && size) plan.options = std::to_string(*size);
  // What somebody has written to a disk is read by the host's kernel: whose disks those are, the administrator knows.
  bool trusted = !is_true(project_value_of(places.rules, "restricted"));
  if (!tmpfs && !volume && trusted) plan.options = mounts_file_systems;
  plan.propagation = option_of(device, "propagation");
  plan.readonly = is_true(get(device, "readonly"));
  plan.recursive = is_true(get(device, "recursive"));
  plan.shift = volume || is_true(get(device, "shift"));
  plan.required = is_required(device);
  plan.threads = number(device, "io.threads");
  return plan;
}

void add_rate(const config_map& device, std::string_view option, uint64_t& bytes, uint64_t& operations) {
  auto own = get(device, option), rate = own.empty() ? get(device, "limits.max") : own;
  if (rate.ends_with("iops"))
    operations = std::strtoull(std::string{rate}.c_str(), nullptr, 10);
  else if (auto size = parse_size(rate))
    bytes = *size;
}

} // namespace

disk_places disk_places_of(const snapshot& records, std::string_view project) {
  return {project_config(records, project), home_of(records, project, feature::volumes)};
}

std::vector<mount_plan> mounts_of(const expansion& effective, const disk_places& places) {
  std::vector<mount_plan> out;
  for (auto& [name, device] : effective.devices)
    if (is_folder(device)) out.push_back(mount_of(name, device, places));
  // What lies in another comes behind it.
  std::sort(out.begin(), out.end(), [](auto& a, auto& b) { return a.path < b.path; });
  return out;
}

namespace {

// A file or block device of the host: only its name tells a CD.
void add_host_file(drive_plan& plan, const config_map& device, const disk_places& places) {
  plan.file = get(device, "source");
  plan.beneath = folder_of(plan.file, places.rules);
  if (lower(plan.file).ends_with(".iso")) plan.kind = drive_kind::cdrom;
}

// A custom volume that is a disk.
void add_volume(drive_plan& plan, const config_map& device, const disk_places& places) {
  auto volume = places.volumes.find(device);
  plan.file = volume ? volume->where.disk : missing(device);
  if (volume && volume->content == "iso") plan.kind = drive_kind::cdrom;
  plan.shared = volume && volume->shared;
}

} // namespace

std::vector<drive_plan> drives_of(const expansion& effective, const disk_places& places) {
  std::vector<drive_plan> out;
  for (auto& [name, device] : effective.devices) {
    if (get(device, "type") != "disk" || is_folder(device)) continue;
    drive_plan plan;
    plan.device = name;
    if (is_root(device))
      plan.file = places.volumes.root.disk;
    else if (get(device, "pool").empty())
      add_host_file(plan, device, places);
    else
      add_volume(plan, device, places);
    plan.readonly = is_true(get(device, "readonly")) || plan.kind == drive_kind::cdrom;
    plan.bus = option_of(device, "io.bus");
    plan.cache = option_of(device, "io.cache");
    plan.boot_priority = static_cast<int>(number(device, "boot.priority"));
    add_rate(device, "limits.read", plan.read_bytes, plan.read_ops);
    add_rate(device, "limits.write", plan.write_bytes, plan.write_ops);
    out.push_back(std::move(plan));
  }
  return out;
}

bool is_missing(const drive_plan& drive, const expansion& effective) {
  auto& device = effective.devices.at(drive.device);
  if (is_built_in_drive(device)) return true; // the driver attaches these drives by itself
  return !is_required(device) && access(drive.file.c_str(), F_OK) != 0;
}

outcome<std::vector<node_plan>> nodes_of(expansion& effective) {
  std::vector<node_plan> out;
  for (auto& [name, device] : effective.devices) {
    if (is_found(device)) {
      auto nodes = find_nodes(name, device);
      if (!nodes) return tl::unexpected{nodes.error()};
      remember_nodes(device, *nodes);
      out.insert(out.end(), nodes->begin(), nodes->end());
      continue;
    }
    if (!get(device, "type").starts_with("unix-")) continue;
    auto node = node_of(name, device);
    if (!node) return tl::unexpected{node.error()};
    if (*node) out.push_back(std::move(**node));
  }
  return out;
}

std::vector<disk_limit> disk_limits_of(const expansion& effective, const disk_places& places) {
  std::vector<disk_limit> out;
  for (auto& [name, device] : effective.devices) {
    if (get(device, "type") != "disk" || get(device, "source") == "tmpfs:") continue;
    disk_limit limit;
    limit.path = is_root(device) ? places.volumes.root.written() : source_of(device, places);
    add_rate(device, "limits.read", limit.read_bytes, limit.read_ops);
    add_rate(device, "limits.write", limit.write_bytes, limit.write_ops);
    out.push_back(std::move(limit));
  }
  return out;
}

} // namespace troupe
