#pragma once

#include "messages/config_key.hpp"

namespace troupe {

struct storage_driver_row;

/// The keys that all pools have, followed by the driver's own, which replace those of the same name.
std::vector<config_key> pool_keys(const storage_driver_row& driver);

/// Checks keys and values of a storage pool's config against those that all pools have and the driver's own, without
/// looking at the host. `fault::invalid` names the key that is unknown or has a bad value; `fault::unsupported` a key
/// that does nothing yet.
outcome<void> check_pool_config(std::string_view driver, const config_map& config);

/// The same for a pool that there is and that has the config `now`. What says where the pool lies and how it began
/// (source, volatile.*) cannot be changed, and stays where `wanted` leaves it out.
outcome<config_map> check_pool_change(std::string_view driver, const config_map& now, config_map wanted);

} // namespace troupe
