#pragma once

#include "net/network_setup.hpp"

namespace troupe {

inline bool is_ovn(const managed_network& network) { return network.type == "ovn"; }
/// The name of an OVN network's uplink, which is in project default. Empty: it has none.
std::string uplink_name(const managed_network& network);

inline constexpr int ip_families[] = {AF_INET, AF_INET6};
inline std::string family_word(int family) { return family == AF_INET ? "ipv4" : "ipv6"; }
/// The address without its subnet.
inline cidr bare(cidr address) { return {address.family, address.width(), address.bytes}; }
/// The valid items of a list of addresses and subnets.
std::vector<cidr> cidrs_of(const std::vector<std::string>& texts);
std::vector<cidr> of_family(std::vector<cidr> all, int family);

/// One IP family of a bridge or a physical network that OVN networks use.
struct uplink_family {
  std::optional<cidr> gateway; // with the prefix length of the uplink
  address_list router_ranges;  // ipvX.ovn.ranges
  std::vector<cidr> routes;    // what OVN networks may use
  std::vector<cidr> resolvers;
  bool anycast = false; // several networks may use the same route
};
uplink_family uplink_family_of(const managed_network& uplink, int family);
/// Whether routers answer ARP and NDP for the addresses behind them.
inline bool proxies_neighbors(const managed_network& uplink) {
  return get(uplink.config, "ovn.ingress_mode") != "routed";
}
/// At most 64 addresses, because each is a row in OVN.
inline bool can_be_proxied(const cidr& subnet) { return subnet.prefix + 6 >= subnet.width(); }
/// The bytes that Geneve, with OVN's options, adds to a packet.
inline int tunnel_overhead(const cidr& tunnel_address) { return tunnel_address.family == AF_INET ? 58 : 78; }
/// The ranges must be in the subnet, and not have the gateway.
outcome<void> check_router_ranges(const managed_network& uplink);

/// One IP family of an OVN network.
struct ovn_family {
  int family;
  cidr gateway; // with the prefix length of the subnet
  bool nat, dhcp, l3only;
  bool slaac;                        // NICs derive their addresses
  std::optional<cidr> nat_address;   // instead of `outer_address`
  std::optional<cidr> outer_address; // of the router on the uplink

  cidr subnet() const { return network_of(gateway); }
  /// Whether a NIC can have the address.
  bool has_host(const cidr& address) const;
  /// The source of health checks. OVN answers for it, so it cannot be the router's.
  cidr probe_address() const;
};
/// Those that the network has a subnet of.
std::vector<ovn_family> ovn_families(const managed_network& network);

/// The router's MAC address on the uplink. A tenant cannot choose it, because other tenants share the uplink.
std::string outer_hwaddr(const managed_network& network);
std::string inner_hwaddr(const managed_network& network);

/// The first address of the ranges that `is_taken` does not refuse. Looks at no more than `tries`.
std::optional<cidr> first_free_address(const address_list& ranges, size_t tries,
                                       const std::function<bool(const cidr&)>& is_taken);

} // namespace troupe
