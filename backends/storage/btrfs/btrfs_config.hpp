#pragma once

#include "backends/storage/pool_disks.hpp"

namespace troupe {

extern const value_form btrfs_options;

/// Of a btrfs pool's config, beside the keys that all pools have.
// clang-format off
inline constexpr config_key btrfs_keys[] = {
    loop_size_key,
    source_wipe_key,
    {"btrfs.mount_options", btrfs_options, "user_subvol_rm_allowed", "Mount options"},
    pool_uuid_key,
};
// clang-format on

} // namespace troupe
