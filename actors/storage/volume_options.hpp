#pragma once

#include "actors/messaging/services.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/volume_records.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/config_key.hpp"

namespace troupe {

// The config keys of a volume that depend on its pool: those of the driver (block.*, lvm.*, zfs.*), and the pool's
// defaults (volume.*). Steps carry the driver's keys as arguments "option.KEY".

/// Whether a pool of that driver accepts streams from this client.
bool may_supply_streams(const principal& who, const storage_traits& traits);

/// The keys of a custom volume on pools of that driver.
std::vector<config_key> volume_keys_of(std::string_view driver);
/// Validates a custom volume's keys and values for that pool.
outcome<void> check_volume_keys(const snapshot& records, const std::string& pool, const config_map& config);
/// Validates the volume.* keys of a pool's config.
outcome<void> check_pool_defaults(std::string_view driver, const config_map& config);
/// Adds the pool's defaults that apply to a new volume of that content type.
void add_pool_defaults(const snapshot& records, const std::string& pool, std::string_view content, config_map& config);
/// Removes the keys of other drivers from the config of a volume that comes to the pool.
void drop_foreign_options(const snapshot& records, const std::string& pool, config_map& config);
/// The same, and validates the driver's keys that remain. Returns them.
outcome<config_map> adopt_options(const snapshot& records, const std::string& pool, config_map& config);

/// The driver's keys in a volume's config.
config_map driver_options(const config_map& config);
/// The initial.* keys of a root disk, without that prefix, validated for its pool.
outcome<config_map> initial_options(const snapshot& records, const config_map& root_disk);
saga_step with_options(saga_step step, const config_map& options);
/// Lets a step volume.limit apply the difference in the driver's keys between two configs of its volume.
saga_step with_option_changes(saga_step step, const config_map& before, const config_map& after);
/// The options, the size and the name of the snapshot that a step gives.
volume_request volume_request_of(const saga_step& step);

/// Raises a warning if the step gives a `size` to a file system in a pool without quotas. Blocks.
void warn_if_size_is_ignored(const services& with, const storage_driver& driver, const saga_step& step);

} // namespace troupe
