#include "net/network_keys.hpp"

#include "net/acl/acl.hpp"
#include "net/cidr.hpp"
#include "net/names.hpp"
#include "net/ranges.hpp"

#include <algorithm>

namespace troupe {
namespace {

/// A host's address in a subnet: not the subnet's own (first) address, not the broadcast address.
template <int Family>
bool is_bridge_address(std::string_view value) {
  if (value == "auto" || value == "none") return true;
  auto parsed = parse_cidr(value, Family);
  if (!parsed || parsed->prefix == 0 || parsed->prefix > parsed->width() - 1) return false;
  if (parsed->bytes == network_of(*parsed).bytes) return false;
  if (Family == AF_INET) {
    uint8_t first = parsed->bytes[0];
    return first != 0 && first != 127 && first < 224 && parsed->bytes != nth_address(*parsed, -1).bytes;
  }
  // Multicast and link-local subnets are the kernel's own business.
  return parsed->bytes[0] != 0xff && !(parsed->bytes[0] == 0xfe && (parsed->bytes[1] & 0xc0) == 0x80);
}

bool is_expiry(std::string_view value) {
  if (value == "infinite") return true;
  constexpr std::string_view units = "smhdw";
  if (!value.empty() && units.find(value.back()) != units.npos) value.remove_suffix(1);
  auto digit = [](char c) { return c >= '0' && c <= '9'; };
  return !value.empty() && value.size() <= 6 && std::all_of(value.begin(), value.end(), digit) &&
         value.find_first_not_of('0') != value.npos;
}

bool is_domain_list(std::string_view value) {
  auto parts = split_list(value);
  return parts.size() <= 16 && std::all_of(parts.begin(), parts.end(), is_domain);
}

bool is_network_key(std::string_view key) {
  return !key.starts_with("user.") || key.find_first_of(std::string_view{"\0\n\r", 3}) == key.npos;
}

template <int Family>
bool are_subnets(std::string_view value) {
  return std::ranges::all_of(split_list(value), [](auto word) {
    auto subnet = parse_cidr(word, Family);
    return subnet && network_of(*subnet) == *subnet && subnet->prefix > 0; // a default route is the host's own
  });
}

constexpr value_form network_key_name{"string", "one line of text", is_network_key, true};

} // namespace

namespace forms {

constexpr value_form bridge_address_v4{"string", "an IPv4 host address with a prefix length, \"auto\" or \"none\"",
                                       is_bridge_address<AF_INET>};
constexpr value_form bridge_address_v6{"string", "an IPv6 host address with a prefix length, \"auto\" or \"none\"",
                                       is_bridge_address<AF_INET6>};
constexpr value_form ipv4{"string", "an IPv4 address", [](std::string_view v) { return !!parse_ip(v, AF_INET); }};
constexpr value_form ip{"string", "an IP address", [](std::string_view v) { return !!parse_ip(v); }};
constexpr value_form ipv6{"string", "an IPv6 address", [](std::string_view v) { return !!parse_ip(v, AF_INET6); }};
constexpr value_form ranges_v4{"string", "a list of IPv4 ranges (FIRST-LAST, separated by commas)",
                               [](std::string_view v) { return parse_ranges(v, AF_INET).has_value(); }};
constexpr value_form ranges_v6{"string", "a list of IPv6 ranges (FIRST-LAST, separated by commas)",
                               [](std::string_view v) { return parse_ranges(v, AF_INET6).has_value(); }};
constexpr value_form lease_time{"string", "a lease time such as 30m, 1h, 2d or \"infinite\"", is_expiry};
constexpr value_form hwaddr{"string", "a unicast MAC address", is_hwaddr};
constexpr value_form interface_name{"string", "an interface name", is_interface_name};
constexpr value_form domain{"string", "a domain name", is_domain};
constexpr value_form domains{"string", "a list of at most 16 domain names separated by commas", is_domain_list};
constexpr value_form subnets_v4{"string", "IPv4 subnets", are_subnets<AF_INET>};
constexpr value_form subnets_v6{"string", "IPv6 subnets", are_subnets<AF_INET6>};
constexpr value_form acl_list{"string", "a list of ACL names separated by commas",
                              [](std::string_view v) { return std::ranges::all_of(split_list(v), is_acl_name); }};

} // namespace forms

config_map without_secrets(std::span<const config_key> keys, config_map config) {
  std::erase_if(config, [&](auto& entry) {
    auto* row = find_key(keys, entry.first);
    return row && row->secret;
  });
  return config;
}

device_map named_sections(const config_map& config, std::string_view prefix) {
  device_map out;
  for (auto at = config.lower_bound(prefix); at != config.end() && at->first.starts_with(prefix); ++at)
    if (auto dot = at->first.find('.', prefix.size()); dot != at->first.npos && !at->second.empty())
      out[at->first.substr(prefix.size(), dot - prefix.size())][at->first.substr(dot + 1)] = at->second;
  return out;
}

outcome<void> network_keys::check(const config_map& config) const {
  return check_config(
      {"network", known, &network_key_name, &forms::anything, true, unsupported, why_unsupported, off_values}, config);
}

} // namespace troupe
