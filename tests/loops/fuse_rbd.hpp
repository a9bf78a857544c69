#pragma once

#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// The driver ceph for a kernel without RBD. qemu-storage-daemon exports each image as a file, and a loop device shows
/// that. Like a mapping of the kernel, the export is a Ceph client of its own and outlives the daemon.
std::unique_ptr<storage_driver> make_fuse_ceph_driver(pool_place place, config_map config);

} // namespace troupe
