#pragma once

#include "backends/instance/root_mount.hpp"
#include "messages/config_map.hpp"

namespace troupe {

/// A custom volume that an instance has as a disk.
struct disk_volume {
  root_mount where;
  std::string content;                    // see volume_content.hpp
  bool shared = false;                    // other VMs may write it at the same time
  bool idmapped = true;                   // false: it is mounted with the IDs that are on disk
  std::shared_ptr<const void> claim = {}; // while it is kept, no other instance changes those IDs
};

/// The volumes of an instance. They stay mounted as long as this object is kept.
struct instance_volumes {
  root_mount root;
  std::map<std::string, disk_volume, std::less<>> disks; // by POOL/NAME

  /// Null if the disk is not a custom volume, or the volume could not be mounted.
  const disk_volume* find(const config_map& disk) const {
    auto at = disks.find(std::string{get(disk, "pool")} + '/' + std::string{get(disk, "source")});
    return at == disks.end() ? nullptr : &at->second;
  }
};

} // namespace troupe
