#pragma once

#include "backends/instance/root_mount.hpp"
#include "backends/storage/ceph/ceph_disks.hpp"
#include "messages/config_map.hpp"

namespace troupe {

/// A disk whose source is an RBD image or a CephFS directory outside of any pool.
inline bool is_ceph_disk(const config_map& device) {
  return get(device, "type") == "disk" && get(device, "pool").empty() && is_ceph_source(get(device, "source"));
}

/// A disk whose source the daemon must map or mount first: a custom volume, or a Ceph disk.
inline bool is_attached_by_daemon(const config_map& device) {
  return is_ceph_disk(device) ||
         (get(device, "type") == "disk" && get(device, "path") != "/" && !get(device, "pool").empty());
}

/// The source of such a disk.
struct disk_volume {
  root_mount where;
  std::string content;                    // see volume_content.hpp
  bool shared = false;                    // other VMs may write it at the same time
  bool idmapped = true;                   // false: it is mounted with the IDs that are on disk
  std::shared_ptr<const void> claim = {}; // while it is kept, no other instance changes those IDs
  bool is_foreign = false;                // another member's, or a copy of that, which is only for reading
};

/// The volumes of an instance. They stay mounted as long as this object is kept.
struct instance_volumes {
  root_mount root;
  std::map<std::string, disk_volume, std::less<>> disks; // by `key_of`

  static std::string key_of(const config_map& disk) {
    std::string out;
    for (auto* option : {"pool", "ceph.cluster_name", "ceph.user_name", "source"}) out.append(get(disk, option)) += '/';
    return disk.contains("pool") ? out.append(get(disk, "readonly")) : out; // a writer never gets a reader's copy
  }
  /// Null if the daemon does not attach the disk's source, or could not.
  const disk_volume* find(const config_map& disk) const {
    auto at = disks.find(key_of(disk));
    return at == disks.end() ? nullptr : &at->second;
  }
};

} // namespace troupe
