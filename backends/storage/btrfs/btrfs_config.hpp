#pragma once

#include "backends/storage/pool_config.hpp"

namespace troupe {

std::string check_btrfs_options(std::string_view value);
std::string check_btrfs_uuid(std::string_view value);

/// Of a btrfs pool's config, beside the keys that all pools have.
inline constexpr pool_key btrfs_keys[] = {
    {"size", check_pool_size,
     "Size of the loop file, which can only grow. If unset, a fifth of the free space, 5GiB to 30GiB",
     "a size of at least 128MiB"},
    {"btrfs.mount_options", check_btrfs_options, "Mount options", "options with commas between them",
     "user_subvol_rm_allowed"},
    {"volatile.fs_uuid", check_btrfs_uuid, "UUID of the file system (set by the server)", "a lower-case UUID"},
};

} // namespace troupe
