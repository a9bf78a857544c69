#pragma once

#include "messages/config_key.hpp"

namespace troupe {

/// The forms of network keys. network_keys.cpp says what each accepts.
namespace forms {
extern const value_form bridge_address_v4, bridge_address_v6, ipv4, ipv6, ranges_v4, ranges_v6, lease_time;
extern const value_form hwaddr, interface_name, domain, domains;
} // namespace forms

/// The config keys of one type of network, besides user.*. A key that applies when `stopped` cannot be changed while
/// instances or profiles use the network.
struct network_keys {
  std::span<const config_key> known;
  std::string_view unsupported = {}, why_unsupported = {}, off_values = {}; // as in key_table

  /// Validates each entry. The driver checks whether the keys fit together.
  outcome<void> check(const config_map& config) const;
};

} // namespace troupe
