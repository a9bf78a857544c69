#pragma once

#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/pool_disks.hpp"

namespace troupe {

inline constexpr storage_traits zfs_traits{.name = "zfs",
                                           .snapshots = true,
                                           .mounts = true,
                                           .streams = "zfs",
                                           .kernel_parses_streams = true,
                                           .backs_up_streams = true};

extern const value_form zfs_dataset_name, zfs_source, zfs_block_size;

// clang-format off
inline constexpr config_key zfs_keys[] = {
    {"source", zfs_source, "",
     "A disk, or an empty zpool or dataset; cannot be changed. A missing dataset is created. If unset, a loop file",
     {.per_member = true}},
    loop_size_key,
    maintenance_key,
    source_wipe_key,
    {"zfs.clone_copy", forms::text, "true", "Whether a copy is a clone; with false or rebase its data is copied",
     {.choices = "true false rebase"}},
    {"zfs.export", forms::boolean, "true", "Whether a zpool that Troupe created on a disk is exported when the pool is closed"},
    {"zfs.pool_name", zfs_dataset_name, "", "The zpool or dataset. If unset, the name of the pool", {.per_member = true}},
    pool_uuid_key,
};
inline constexpr config_key zfs_volume_keys[] = {
    block_filesystem_key,
    block_mount_options_key,
    {"zfs.block_mode", forms::boolean, "false", "Whether files are in a file system on a zvol; fixed at creation"},
    {"zfs.blocksize", zfs_block_size, "", "recordsize of a dataset, or volblocksize of a zvol (at most 128KiB, fixed at creation)"},
    {"zfs.delegate", forms::boolean, "false", "Whether containers may manage the dataset with the zfs command; needs ZFS 2.2"},
    {"zfs.promote", forms::boolean, "false", "No effect: a clone is promoted when its origin is deleted"},
    {"zfs.remove_snapshots", forms::boolean, "false", "No effect: any snapshot is restored without deleting newer ones"},
    {"zfs.reserve_space", forms::boolean, "false", "Whether the volume's size is also reserved in the pool"},
    {"zfs.use_refquota", forms::boolean, "false", "Whether the size leaves out the volume's snapshots"},
};
// clang-format on

std::unique_ptr<storage_driver> make_zfs_driver(pool_place place, config_map config);
/// Of the kernel module, which this loads. Empty if ZFS is not installed.
std::string zfs_version();

} // namespace troupe
