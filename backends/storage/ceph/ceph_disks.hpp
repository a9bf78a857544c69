#pragma once

#include "backends/instance/root_mount.hpp"
#include "messages/error.hpp"

#include <functional>

namespace troupe {

// RBD images and CephFS directories that belong to no storage pool, as sources of disk devices. `directory` is the
// daemon's place for their mounts and records.

struct ceph_disk {
  std::string source; // ceph:POOL/IMAGE or cephfs:FILE_SYSTEM/PATH
  std::string cluster, user;
};

inline bool is_rbd_source(std::string_view source) { return source.starts_with("ceph:"); }
inline bool is_ceph_source(std::string_view source) { return is_rbd_source(source) || source.starts_with("cephfs:"); }
/// Validates the form of such a source.
outcome<void> check_ceph_source(std::string_view source);

/// Maps or mounts the source, unless it is so already. `path` is the block device or the mount point. `unused` is
/// called on any thread when the last result for this source is destroyed. Blocks.
outcome<root_mount> use_ceph_disk(const std::string& directory, const ceph_disk& disk, std::function<void()> unused);
/// Unmaps and unmounts all that have no such result, including those of an earlier daemon. Fails while a device is
/// still open. Blocks.
outcome<void> release_ceph_disks(const std::string& directory);

} // namespace troupe
