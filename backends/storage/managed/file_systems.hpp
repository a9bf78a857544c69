#pragma once

#include "messages/config_key.hpp"

#include <string>

namespace troupe {

// The file systems that managed pools create on block devices.

extern const value_form block_mount_options;

// clang-format off
inline constexpr config_key block_filesystem_key{
    "block.filesystem", forms::text, "ext4", "File system on the volume's block device; fixed at creation",
    {.choices = "ext4 xfs btrfs"}};
inline constexpr config_key block_mount_options_key{
    "block.mount_options", block_mount_options, "discard", "Options for the next mount of that file system"};
// clang-format on

/// `is_zeroed`: the device reads as zeros, so that tables need not be written. `lock`: see program_options.
outcome<void> create_file_system(const std::string& type, const std::string& device, bool is_zeroed, int lock);
/// The options that a volume is mounted with.
std::string mount_options_for(const std::string& type, const config_map& options, bool read_only);
/// The mounted file system takes all of its device, which has that size.
outcome<void> grow_file_system(const std::string& type, const std::string& mount_point, uint64_t bytes, int lock);
/// Gives a clone of a btrfs its own UUID, without which the kernel takes it for its origin.
outcome<void> renew_btrfs_uuid(const std::string& device, int lock);
/// The smallest size that each of them can be created with.
uint64_t least_size_of(const std::string& type);

/// The argument of `mkfs.ext4 -E` for a device that reads as zeros.
std::string ext4_options_for_zeroed();

} // namespace troupe
