#pragma once

#include "backends/storage/pool_config.hpp"

namespace troupe {

extern const value_form btrfs_size, btrfs_options, btrfs_uuid;

/// Of a btrfs pool's config, beside the keys that all pools have.
// clang-format off
inline constexpr config_key btrfs_keys[] = {
    {"size", btrfs_size, "",
     "Size of the loop file, which can only grow. If unset, a fifth of the free space, 5GiB to 30GiB",
     {.per_member = true}},
    {"btrfs.mount_options", btrfs_options, "user_subvol_rm_allowed", "Mount options"},
    {"volatile.fs_uuid", btrfs_uuid, "", "UUID of the file system (set by the server)", {.per_member = true}},
};
// clang-format on

} // namespace troupe
