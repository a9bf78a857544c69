#pragma once

#include "net/network_keys.hpp"

namespace troupe {

inline constexpr network_key bridge_keys_known[] = {
    {"bridge.hwaddr", key_kind::hwaddr, "", true,
     "MAC address of the bridge. If unset, it is derived from the name and addresses"},
    {"bridge.mtu", key_kind::mtu, "1500", true, "MTU of the bridge, also announced by DHCP"},
    {"dns.domain", key_kind::domain, "lxd", true, "Domain of the instances' DNS names"},
    {"dns.mode", key_kind::dns_mode, "managed", true,
     "managed: names of instances; dynamic: also names the clients send; none: no DNS server"},
    {"dns.search", key_kind::domain_list, "", true, "Search domains announced by DHCP. If unset, dns.domain"},
    {"ipv4.address", key_kind::subnet_v4, "none", true, "IPv4 address and subnet of the bridge (auto at creation)"},
    {"ipv4.dhcp", key_kind::boolean, "true", true, "Whether DHCP assigns IPv4 addresses"},
    {"ipv4.dhcp.expiry", key_kind::expiry, "1h", true, "Lifetime of an IPv4 lease, at least two minutes"},
    {"ipv4.dhcp.gateway", key_kind::ip_v4, "", true, "Gateway announced by DHCP. If unset, the bridge"},
    {"ipv4.dhcp.ranges", key_kind::ranges_v4, "", true, "Address ranges of DHCP. If unset, the whole subnet"},
    {"ipv4.firewall", key_kind::boolean, "true", true, "Whether firewall rules for IPv4 are created"},
    {"ipv4.nat", key_kind::boolean, "false", true, "Whether outgoing IPv4 is masqueraded (true at creation if auto)"},
    {"ipv4.routing", key_kind::boolean, "true", true, "Whether IPv4 is forwarded from and to the bridge"},
    {"ipv6.address", key_kind::subnet_v6, "none", true, "IPv6 address and subnet of the bridge (auto at creation)"},
    {"ipv6.dhcp", key_kind::boolean, "true", true, "Whether DHCPv6 provides settings other than addresses"},
    {"ipv6.dhcp.expiry", key_kind::expiry, "1h", true, "Lifetime of a DHCPv6 lease, at least two minutes"},
    {"ipv6.dhcp.ranges", key_kind::ranges_v6, "", true,
     "Address ranges of stateful DHCPv6. If unset, the whole subnet"},
    {"ipv6.dhcp.stateful", key_kind::boolean, "false", true,
     "Whether DHCPv6 assigns IPv6 addresses. The default is true for a subnet smaller than /64"},
    {"ipv6.firewall", key_kind::boolean, "true", true, "Whether firewall rules for IPv6 are created"},
    {"ipv6.nat", key_kind::boolean, "false", true, "Whether outgoing IPv6 is masqueraded (true at creation if auto)"},
    {"ipv6.routing", key_kind::boolean, "true", true, "Whether IPv6 is forwarded from and to the bridge"},
};

inline constexpr std::string_view bridge_keys_refused[] = {
    "bgp.",
    "bridge.driver",
    "bridge.external_interfaces",
    "bridge.mode",
    "dns.zone.forward",
    "dns.zone.reverse.ipv4",
    "dns.zone.reverse.ipv6",
    "fan.overlay_subnet",
    "fan.type",
    "fan.underlay_subnet",
    "ipv4.nat.address",
    "ipv4.nat.order",
    "ipv4.ovn.ranges",
    "ipv4.routes",
    "ipv6.nat.address",
    "ipv6.nat.order",
    "ipv6.ovn.ranges",
    "ipv6.routes",
    "maas.subnet.ipv4",
    "maas.subnet.ipv6",
    "raw.dnsmasq",
    "security.acls",
    "security.acls.",
    "tunnel.",
};

/// Of networks of type bridge.
inline constexpr network_keys bridge_keys{bridge_keys_known, bridge_keys_refused, "is not supported yet"};

/// What a bridge's configuration says of `key`, else the default.
std::string bridge_value(const config_map& config, std::string_view key);
bool bridge_flag(const config_map& config, std::string_view key);
/// `ipv6.dhcp.stateful`. If that is unset: whether the subnet is too small for SLAAC.
bool has_stateful_dhcp(const config_map& config);

} // namespace troupe
