#include "net/bridge/bridge_keys.hpp"

#include "messages/try.hpp"
#include "net/bridge/bridge.hpp"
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
  bool stateful = bridge_flag(config, "ipv6.dhcp") && has_stateful_dhcp(config);
  if (!stateful && subnet->prefix != 64)
    return fail(fault::invalid, "\"ipv6.address\" must have a /64 subnet unless DHCPv6 is stateful");
  if (stateful && (subnet->prefix < 64 || subnet->prefix > 125))
    return fail(fault::invalid, "\"ipv6.address\" must have a subnet from /64 to /125 for stateful DHCPv6");
  return {};
}

} // namespace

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
  TRY(check_v4(config));
  return check_v6(config);
}

} // namespace troupe
