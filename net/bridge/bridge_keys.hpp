#pragma once

#include "net/acl/acl_keys.hpp"
#include "net/bgp/bgp.hpp"

namespace troupe {

namespace forms {
extern const value_form external_interfaces, fan_underlay, fan_overlay;
}

inline constexpr key_traits nat_orders{.choices = "before after"};

// clang-format off
inline constexpr config_key bridge_rows[] = {
    {"bgp.ipv4.nexthop", forms::ipv4, "", "Next hop of the announced IPv4 prefixes. If unset, the session's local address",
     {.per_member = true}},
    {"bgp.ipv6.nexthop", forms::ipv6, "", "Next hop of the announced IPv6 prefixes. If unset, the session's local address",
     {.per_member = true}},
    {"bridge.external_interfaces", forms::external_interfaces, "",
     "Host interfaces without addresses that become ports. NAME/PARENT/VLAN creates a VLAN interface",
     {.per_member = true}},
    {"bridge.hwaddr", forms::hwaddr, "",
     "MAC address of the bridge. If unset, it is derived from the name and addresses"},
    {"bridge.mode", forms::text, "standard", "standard: one bridge per host; fan: an overlay across the cluster",
     {.choices = "standard fan"}},
    {"bridge.mtu", forms::range<1280, 16384>, "1500",
     "MTU of the bridge, also announced by DHCP. The default is 1450 for a fan, and 1400 with tunnels"},
    {"bridge.multicast_snooping", forms::boolean, "true", "Whether multicast goes only to the ports that subscribe to it"},
    {"dns.domain", forms::domain, "lxd", "Domain of the instances' DNS names"},
    {"dns.host_resolution", forms::boolean, "",
     "Whether the host resolves the domain through systemd-resolved. If unset, only lxd and its subdomains"},
    {"dns.mode", forms::text, "managed",
     "managed: names of instances; dynamic: also names the clients send; none: no DNS server",
     {.choices = "managed dynamic none"}},
    {"dns.search", forms::domains, "", "Search domains announced by DHCP. If unset, dns.domain"},
    {"dns.zone.forward", forms::domains, "", "Network zones with the instances' addresses, one per project"},
    {"dns.zone.reverse.ipv4", forms::domain, "", "Network zone with the IPv4 PTR records"},
    {"dns.zone.reverse.ipv6", forms::domain, "", "Network zone with the IPv6 PTR records"},
    {"fan.overlay_subnet", forms::fan_overlay, "240.0.0.0/8", "Addresses of the fan, of which each member gets a /24"},
    {"fan.type", forms::text, "vxlan", "Encapsulation of the fan", {.choices = "vxlan"}},
    {"fan.underlay_address", forms::ip, "",
     "This member's tunnel address. If unset, its address in fan.underlay_subnet or in the cluster", {.per_member = true}},
    {"fan.underlay_subnet", forms::fan_underlay, "auto",
     "Subnet of the members, whose addresses in it determine their /24. auto: their numbers do"},
    {"ipv4.address", forms::bridge_address_v4, "none", "IPv4 address and subnet of the bridge (auto at creation)"},
    {"ipv4.dhcp", forms::boolean, "true", "Whether DHCP assigns IPv4 addresses"},
    {"ipv4.dhcp.expiry", forms::lease_time, "1h", "Lifetime of an IPv4 lease, at least two minutes"},
    {"ipv4.dhcp.gateway", forms::ipv4, "", "Gateway announced by DHCP. If unset, the bridge"},
    {"ipv4.dhcp.ranges", forms::ranges_v4, "", "Address ranges of DHCP. If unset, the whole subnet"},
    {"ipv4.firewall", forms::boolean, "true", "Whether firewall rules for IPv4 are created"},
    {"ipv4.nat", forms::boolean, "false", "Whether outgoing IPv4 is masqueraded (true at creation if auto)"},
    {"ipv4.nat.address", forms::ipv4, "", "Source address of outgoing IPv4. If unset, that of the outgoing interface"},
    {"ipv4.nat.order", forms::text, "before", "Whether the NAT rule runs before or after those of the host", nat_orders},
    {"ipv4.ovn.ranges", forms::ranges_v4, "", "Addresses for the routers of OVN networks with this uplink"},
    {"ipv4.routes", forms::subnets_v4, "", "Further IPv4 subnets that the host routes to the bridge"},
    {"ipv4.routing", forms::boolean, "true", "Whether IPv4 is forwarded from and to the bridge"},
    {"ipv6.address", forms::bridge_address_v6, "none", "IPv6 address and subnet of the bridge (auto at creation)"},
    {"ipv6.dhcp", forms::boolean, "true", "Whether DHCPv6 provides settings other than addresses"},
    {"ipv6.dhcp.expiry", forms::lease_time, "1h", "Lifetime of a DHCPv6 lease, at least two minutes"},
    {"ipv6.dhcp.ranges", forms::ranges_v6, "", "Address ranges of stateful DHCPv6. If unset, the whole subnet"},
    {"ipv6.dhcp.stateful", forms::boolean, "false",
     "Whether DHCPv6 assigns IPv6 addresses. The default is true for a subnet smaller than /64"},
    {"ipv6.firewall", forms::boolean, "true", "Whether firewall rules for IPv6 are created"},
    {"ipv6.nat", forms::boolean, "false", "Whether outgoing IPv6 is masqueraded (true at creation if auto)"},
    {"ipv6.nat.address", forms::ipv6, "", "Source address of outgoing IPv6. If unset, that of the outgoing interface"},
    {"ipv6.nat.order", forms::text, "before", "Whether the NAT rule runs before or after those of the host", nat_orders},
    {"ipv6.ovn.ranges", forms::ranges_v6, "", "Addresses for the routers of OVN networks with this uplink"},
    {"ipv6.routes", forms::subnets_v6, "", "Further IPv6 subnets that the host routes to the bridge"},
    {"ipv6.routing", forms::boolean, "true", "Whether IPv6 is forwarded from and to the bridge"},
    {"raw.dnsmasq", forms::text, "", "Further lines of dnsmasq's configuration. Only an administrator can change them"},
    {"security.isolated", forms::boolean, "false",
     "Reject connections that are routed to the bridge from other networks, except through forwards and load balancers"},
    {"tunnel.NAME.group", forms::ip, "239.0.0.1", "Multicast group of a VXLAN tunnel without a remote address"},
    {"tunnel.NAME.id", forms::range<0, 16'777'215>, "1", "VXLAN network identifier"},
    {"tunnel.NAME.interface", forms::interface_name, "",
     "Host interface of a multicast tunnel. If unset, that of the default route"},
    {"tunnel.NAME.local", forms::ip, "", "Local address of the tunnel"},
    {"tunnel.NAME.port", forms::range<0, 65535>, "0", "UDP port of a VXLAN tunnel; 0: 8472"},
    {"tunnel.NAME.protocol", forms::text, "", "Protocol of the tunnel", {.choices = "vxlan gre"}},
    {"tunnel.NAME.remote", forms::ip, "", "Remote address of the tunnel"},
    {"tunnel.NAME.ttl", forms::range<0, 255>, "", "TTL of the outer packets. If unset, 1 for multicast and else the host's"},
};
// clang-format on

inline constexpr auto bridge_keys_known = joined_keys(bgp_peer_keys, bridge_rows, network_acl_keys);

/// Of networks of type bridge.
inline constexpr network_keys bridge_keys{.known = bridge_keys_known,
                                          .unsupported = "bridge.driver maas.subnet.ipv4 maas.subnet.ipv6",
                                          .why_unsupported = "it needs an Open vSwitch bridge or MAAS",
                                          .off_values = "bridge.driver=native"};

/// What a bridge's configuration says of `key`, else the default.
std::string bridge_value(const config_map& config, std::string_view key);
bool bridge_flag(const config_map& config, std::string_view key);
/// `ipv6.dhcp.stateful`. If that is unset: whether the subnet is too small for SLAAC.
bool has_stateful_dhcp(const config_map& config);

} // namespace troupe
