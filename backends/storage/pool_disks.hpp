#pragma once

#include "backends/storage/storage_driver.hpp"
#include "messages/config_key.hpp"

namespace troupe {

// The loop file or the disk that a pool is created on.

extern const value_form loop_size, pool_uuid_form;

// clang-format off
inline constexpr config_key loop_size_key{
    "size", loop_size, "", "Size of the loop file, which can only grow. If unset, a fifth of the free space, 5GiB to 30GiB",
    {.per_member = true}};
inline constexpr config_key pool_uuid_key{
    "volatile.fs_uuid", pool_uuid_form, "", "UUID by which the pool is recognised (set by the server)", {.per_member = true}};
inline constexpr config_key maintenance_key{
    "maintenance", forms::boolean, "false", "Whether the server leaves the pool alone. It is unavailable meanwhile", {.per_member = true}};
inline constexpr config_key source_wipe_key{
    "source.wipe", forms::boolean, "false", "Whether a source disk that holds data is erased", {.per_member = true}};
// clang-format on

std::string loop_file_of(const pool_place& place);
/// Sets a missing `size` as LXD does: a fifth of the free space, in whole GiB from 5 to 30.
outcome<void> complete_loop_size(const pool_place& place, config_map& config);
/// Completes `size` for a pool that is new. Refuses a loop file that exists, which may hold a lost pool.
outcome<void> complete_new_loop(const pool_place& place, config_map& config);
/// A sparse file of the config's `size`.
outcome<void> create_loop_file(const pool_place& place, const config_map& config);
/// Writes zeros into the holes of the loop file's first `bytes`, through its loop `device`. Later writes there then
/// need no commit of the host's file system to survive a power cut. Nothing else may write there meanwhile.
outcome<void> fill_holes_of_loop_file(const pool_place& place, const std::string& device, uint64_t bytes);
outcome<void> remove_loop_file(const pool_place& place);
/// Whether the loop file would grow. Refuses a smaller size, and one that the host has no space for.
outcome<bool> check_loop_growth(const pool_place& place, uint64_t bytes);
/// Validates a change of `size`, which only a pool in a loop file has.
outcome<void> check_size_change(const pool_place& place, const config_map& now, config_map& wanted);
/// Sets `size` to that of the existing loop file; not_found without one.
outcome<void> recognise_loop(const pool_place& place, config_map& config);

/// Validates the source disk of a new pool. Refuses one with a file system or a partition table unless `source.wipe`.
outcome<void> check_new_disk(const std::string& device, const config_map& config);
/// Erases the signatures of file systems and partition tables. Fails for a disk that is in use.
outcome<void> wipe_disk(const std::string& device);

} // namespace troupe
