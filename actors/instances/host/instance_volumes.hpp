#pragma once

#include "actors/devices/disk_volumes.hpp"
#include "actors/instances/host/volume_ids.hpp"
#include "actors/messaging/services.hpp"

namespace troupe {

/// Attaches the Ceph disks that the devices name, and their custom volumes of the project `home`. Blocks. The error is
/// that of the first required one; the others are attached all the same. With a `user`, the IDs of the volumes are
/// prepared for it.
outcome<void> lend_disks(const services& with, const std::string& home, const device_map& devices,
                         instance_volumes& into, const volume_user* user = nullptr);

/// Acquires the volume of a disk that a running instance has had since before this daemon. Blocks.
outcome<disk_volume> reacquire_disk(const services& services, const std::string& project, const config_map& device);

/// Mounts a file system volume of this member without an instance, and leaves its IDs as they are. Blocks.
outcome<disk_volume> mount_for_files(const services& with, const volume_record& record);

/// To the instances actor, which then calls the function below.
struct ceph_disk_unused {};
/// Sends it, if this server has ever had a Ceph disk. Any thread.
void check_ceph_disks(const services& with);
/// For a fiber: unmaps and unmounts the Ceph disks that no instance has. It retries a failure for two minutes.
void release_unused_ceph_disks(services& with);

/// Writes out the read-only volumes of shared pools, which other members may read from now on. Blocks.
outcome<void> sync_for_readers(const services& with, const device_map& devices, const instance_volumes& volumes);

} // namespace troupe
