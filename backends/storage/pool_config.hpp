#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"

#include <span>
#include <string>
#include <string_view>

namespace troupe {

/// A key of storage pools' configs.
struct pool_key {
  std::string_view key; // a trailing dot stands for everything below it
  /// What is wrong with a value, as the end of a sentence; empty: nothing. nullptr: known to LXD, does nothing here
  /// yet.
  std::string (*check)(std::string_view value);
  std::string_view meaning = {};
  std::string_view form = {};     // of a value, after "Must be"
  std::string_view fallback = {}; // shown as default
};

/// Those that pools of all drivers have.
std::span<const pool_key> common_pool_keys();

/// Checks keys and values of a storage pool's config against those that all pools have and the driver's own, without
/// looking at the host. `fault::invalid` names the key that is unknown or has a bad value; `fault::unsupported` a key
/// that does nothing yet.
outcome<void> check_pool_config(std::string_view driver, const config_map& config);

/// The same for a pool that there is and that has the config `now`. What says where the pool lies and how it began
/// (source, volatile.*) cannot be changed, and stays where `wanted` leaves it out.
outcome<config_map> check_pool_change(std::string_view driver, const config_map& now, config_map wanted);

/// Of the key `size`, for drivers whose pools have one.
std::string check_pool_size(std::string_view value);

/// A random UUID as text, 36 characters.
std::string random_uuid();

} // namespace troupe
