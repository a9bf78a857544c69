#include "net/bridge/bridge_keys.hpp"

#include "messages/try.hpp"
#include "net/bridge/bridge.hpp"
#include "net/bridge/bridge_ports.hpp"
#include "net/bridge/fan.hpp"
#include "net/cidr.hpp"
#include "net/names.hpp"
#include "net/ranges.hpp"

namespace troupe {
namespace {

outcome<void> check_within(std::string_view key, std::string_view value, const cidr& subnet) {
  auto ranges = parse_ranges(value, subnet.family);
  if (!ranges) return {}; // not set
  for (auto& range : *ranges)
    if (!overlap(range.first, subnet) || !overlap(range.last, subnet))
      return fail(fault::invalid,
                  "\"" + std::string{key} + "\" is outside of the bridge's subnet " + cidr_text(network_of(subnet)));
  return {};
}

outcome<void> check_v4(const config_map& config) {
  auto subnet = parse_cidr(get(config, "ipv4.address"), AF_INET);
  if (!subnet) return {}; // auto or none: there is nothing to contradict
  TRY(check_within("ipv4.dhcp.ranges", get(config, "ipv4.dhcp.ranges"), *subnet));
  if (bridge_flag(config, "ipv4.dhcp") && subnet->prefix > 30)
    return fail(fault::invalid, "The subnet of \"ipv4.address\" is too small for DHCP");
  if (subnet->prefix < 8) return fail(fault::invalid, "The subnet of \"ipv4.address\" is larger than a /8");
  auto gateway = parse_ip(get(config, "ipv4.dhcp.gateway"), AF_INET);
  if (gateway && !overlap(*gateway, *subnet))
    return fail(fault::invalid, "\"ipv4.dhcp.gateway\" is outside of the bridge's subnet");
  return {};
}

outcome<void> check_v6(const config_map& config) {
  auto subnet = parse_cidr(get(config, "ipv6.address"), AF_INET6);
  if (!subnet) return {};
  TRY(check_within("ipv6.dhcp.ranges", get(config, "ipv6.dhcp.ranges"), *subnet));
  if (bridge_flag(config, "ipv6.dhcp") && has_stateful_dhcp(config) && subnet->prefix > 125)
    return fail(fault::invalid, "The subnet of \"ipv6.address\" is too small for stateful DHCPv6: at least a /125");
  return {};
}

bool is_subnet_of_size(std::string_view value, std::initializer_list<unsigned> prefixes) {
  auto subnet = parse_cidr(value, AF_INET);
  return subnet && network_of(*subnet) == *subnet && std::ranges::count(prefixes, subnet->prefix) > 0;
}

} // namespace

namespace forms {
constexpr value_form external_interfaces{"string", "a list of interface names or NAME/PARENT/VLAN",
                                         [](std::string_view v) { return parse_external_interfaces(v).has_value(); }};
constexpr value_form fan_underlay{"string", "an IPv4 /16 or /24, or \"auto\"", [](std::string_view v) {
                                    return v == "auto" || is_subnet_of_size(v, {16, 24});
                                  }};
constexpr value_form fan_overlay{"string", "a unicast IPv4 /8 or /16", [](std::string_view v) {
                                   if (!is_subnet_of_size(v, {8, 16})) return false;
                                   auto first = parse_cidr(v)->bytes[0];
                                   return first != 0 && first != 127 && first != 255 && first >> 4 != 14;
                                 }};
} // namespace forms

std::string bridge_value(const config_map& config, std::string_view key) {
  return std::string{value_or_default(bridge_keys.known, config, key)};
}

bool bridge_flag(const config_map& config, std::string_view key) { return is_true(bridge_value(config, key)); }

bool has_stateful_dhcp(const config_map& config) {
  if (auto chosen = get(config, "ipv6.dhcp.stateful"); !chosen.empty()) return is_true(chosen);
  auto subnet = parse_cidr(get(config, "ipv6.address"), AF_INET6);
  return subnet && subnet->prefix > 64;
}

outcome<void> check_bridge_config(const config_map& config) {
  TRY(bridge_keys.check(config));
  TRY(bgp_peers_of(config));
  TRY(check_fan_config(config));
  TRY(check_v4(config));
  return check_v6(config);
}

} // namespace troupe
