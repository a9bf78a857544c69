#pragma once

#include "messages/config_key.hpp"

#include <algorithm>
#include <array>

namespace troupe {

/// The forms of network keys. network_keys.cpp says what each accepts.
namespace forms {
extern const value_form bridge_address_v4, bridge_address_v6, ip, ipv4, ipv6, ranges_v4, ranges_v6, lease_time;
extern const value_form hwaddr, interface_name, domain, domains, subnets_v4, subnets_v6, acl_list;
} // namespace forms

/// The rows of all tables, sorted by key.
template <size_t... Sizes>
constexpr auto joined_keys(const config_key (&... tables)[Sizes]) {
  std::array<const config_key*, (Sizes + ...)> rows{};
  auto next = rows.begin();
  ((next = std::ranges::transform(tables, next, [](auto& row) { return &row; }).out), ...);
  std::ranges::sort(rows, {}, &config_key::key);
  return [&]<size_t... I>(std::index_sequence<I...>) { return std::array{*rows[I]...}; }
  (std::make_index_sequence<rows.size()>{});
}

config_map without_secrets(std::span<const config_key> keys, config_map config);

/// The sections of keys such as "tunnel.NAME.protocol", by name. `prefix`: "tunnel.". Unset keys are left out.
device_map named_sections(const config_map& config, std::string_view prefix);

/// The config keys of one type of network, besides user.*. A key that applies when `stopped` cannot be changed while
/// instances or profiles use the network.
struct network_keys {
  std::span<const config_key> known;
  std::string_view unsupported = {}, why_unsupported = {}, off_values = {}; // as in key_table

  /// Validates each entry. The driver checks whether the keys fit together.
  outcome<void> check(const config_map& config) const;
};

} // namespace troupe
