#pragma once

#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/pool_disks.hpp"

namespace troupe {

inline constexpr storage_traits lvm_traits{.name = "lvm", .snapshots = true, .mounts = true};

extern const value_form lvm_name, lvm_source, lvm_size;

// clang-format off
inline constexpr config_key lvm_keys[] = {
    {"source", lvm_source, "", "A disk, or an existing volume group; cannot be changed. If unset, a loop file",
     {.per_member = true}},
    loop_size_key,
    maintenance_key,
    source_wipe_key,
    {"lvm.thinpool_metadata_size", lvm_size, "0", "First size of the thin pool's metadata; 0: LVM's choice"},
    {"lvm.thinpool_name", lvm_name, "LXDThinPool", "Thin pool, which is created if the volume group lacks it",
     {.per_member = true}},
    {"lvm.use_thinpool", forms::boolean, "true", "Whether volumes are thin; cannot be changed"},
    {"lvm.vg.force_reuse", forms::boolean, "false", "Whether an existing volume group may have other volumes"},
    {"lvm.vg_name", lvm_name, "", "Volume group. If unset, the name of the pool", {.per_member = true}},
    pool_uuid_key,
};
inline constexpr config_key lvm_volume_keys[] = {
    block_filesystem_key,
    block_mount_options_key,
    {"lvm.stripes", forms::range<1, 128>, "",
     "Number of stripes; fixed at creation. A thin pool takes volume.lvm.stripes when it is created"},
    {"lvm.stripes.size", lvm_size, "", "Size of a stripe; fixed at creation"},
};
// clang-format on

std::unique_ptr<storage_driver> make_lvm_driver(pool_place place, config_map config);
/// Empty if the kernel has no device mapper or LVM is not installed.
std::string lvm_version();

} // namespace troupe
