#pragma once

#include "backends/storage/pool_config.hpp"
#include "backends/storage/storage_driver.hpp"

#include <span>

namespace troupe {

struct storage_driver_row {
  storage_traits traits;
  std::span<const config_key> keys; // of a pool's config, beside those that all drivers have
  std::unique_ptr<storage_driver> (*make)(pool_place place, config_map config);
  std::string (*version)();                     // empty: this host cannot use it
  std::span<const config_key> volume_keys = {}; // the driver's own keys of a volume; a pool's volume.KEY is the default
};

template <class Driver>
std::unique_ptr<storage_driver> make_driver_of(pool_place place, config_map config) {
  return std::make_unique<Driver>(std::move(place), std::move(config));
}

/// The table of drivers: a row for each.
std::span<const storage_driver_row> product_storage_drivers();
/// What this program has: the same, unless it brings a storage_drivers() of its own, as programs for tests do.
std::span<const storage_driver_row> storage_drivers();
/// nullptr: there is no such driver.
const storage_driver_row* find_storage_driver(std::string_view name);

} // namespace troupe
