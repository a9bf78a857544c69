#pragma once

#include "actors/config/instance_nics.hpp"
#include "actors/instances/instance_volumes.hpp"

#include <optional>

namespace troupe {

// What the devices of an expansion amount to on this host. Those that read the host's nodes block.

/// Where the disks of a project's instances come from.
struct disk_places {
  config_map rules; // the project's
  std::string home; // the project whose custom volumes they use
  instance_volumes volumes = {};
};
disk_places disk_places_of(const snapshot& records, std::string_view project);

std::vector<mount_plan> mounts_of(const expansion& effective, const disk_places& places);
/// The others, of a virtual machine.
std::vector<drive_plan> drives_of(const expansion& effective, const disk_places& places);
/// Whether it need not be there, and is not.
bool is_missing(const drive_plan& drive, const expansion& effective);
/// All of them; those that were found on the host are remembered in their devices.
outcome<std::vector<node_plan>> nodes_of(expansion& effective);
/// Bounds of a container's disks.
std::vector<disk_limit> disk_limits_of(const expansion& effective, const disk_places& places);

} // namespace troupe
