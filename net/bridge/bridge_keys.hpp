#pragma once

#include "net/network_keys.hpp"

namespace troupe {

// clang-format off
inline constexpr config_key bridge_keys_known[] = {
    {"bridge.hwaddr", forms::hwaddr, "",
     "MAC address of the bridge. If unset, it is derived from the name and addresses"},
    {"bridge.mtu", forms::range<1280, 16384>, "1500", "MTU of the bridge, also announced by DHCP"},
    {"dns.domain", forms::domain, "lxd", "Domain of the instances' DNS names"},
    {"dns.mode", forms::text, "managed",
     "managed: names of instances; dynamic: also names the clients send; none: no DNS server",
     {.choices = "managed dynamic none"}},
    {"dns.search", forms::domains, "", "Search domains announced by DHCP. If unset, dns.domain"},
    {"ipv4.address", forms::bridge_address_v4, "none", "IPv4 address and subnet of the bridge (auto at creation)"},
    {"ipv4.dhcp", forms::boolean, "true", "Whether DHCP assigns IPv4 addresses"},
    {"ipv4.dhcp.expiry", forms::lease_time, "1h", "Lifetime of an IPv4 lease, at least two minutes"},
    {"ipv4.dhcp.gateway", forms::ipv4, "", "Gateway announced by DHCP. If unset, the bridge"},
    {"ipv4.dhcp.ranges", forms::ranges_v4, "", "Address ranges of DHCP. If unset, the whole subnet"},
    {"ipv4.firewall", forms::boolean, "true", "Whether firewall rules for IPv4 are created"},
    {"ipv4.nat", forms::boolean, "false", "Whether outgoing IPv4 is masqueraded (true at creation if auto)"},
    {"ipv4.routing", forms::boolean, "true", "Whether IPv4 is forwarded from and to the bridge"},
    {"ipv6.address", forms::bridge_address_v6, "none", "IPv6 address and subnet of the bridge (auto at creation)"},
    {"ipv6.dhcp", forms::boolean, "true", "Whether DHCPv6 provides settings other than addresses"},
    {"ipv6.dhcp.expiry", forms::lease_time, "1h", "Lifetime of a DHCPv6 lease, at least two minutes"},
    {"ipv6.dhcp.ranges", forms::ranges_v6, "", "Address ranges of stateful DHCPv6. If unset, the whole subnet"},
    {"ipv6.dhcp.stateful", forms::boolean, "false",
     "Whether DHCPv6 assigns IPv6 addresses. The default is true for a subnet smaller than /64"},
    {"ipv6.firewall", forms::boolean, "true", "Whether firewall rules for IPv6 are created"},
    {"ipv6.nat", forms::boolean, "false", "Whether outgoing IPv6 is masqueraded (true at creation if auto)"},
    {"ipv6.routing", forms::boolean, "true", "Whether IPv6 is forwarded from and to the bridge"},
};
// clang-format on

/// Of networks of type bridge.
inline constexpr network_keys bridge_keys{
    .known = bridge_keys_known,
    .unsupported = "bgp.* bridge.driver bridge.external_interfaces bridge.mode dns.zone.forward dns.zone.reverse.ipv4 "
                   "dns.zone.reverse.ipv6 fan.overlay_subnet fan.type fan.underlay_subnet ipv4.nat.address "
                   "ipv4.nat.order ipv4.ovn.ranges ipv4.routes ipv6.nat.address ipv6.nat.order ipv6.ovn.ranges "
                   "ipv6.routes maas.subnet.ipv4 maas.subnet.ipv6 raw.dnsmasq security.acls security.acls.* tunnel.*",
    .off_values = "bridge.driver=native bridge.mode=standard"};

/// What a bridge's configuration says of `key`, else the default.
std::string bridge_value(const config_map& config, std::string_view key);
bool bridge_flag(const config_map& config, std::string_view key);
/// `ipv6.dhcp.stateful`. If that is unset: whether the subnet is too small for SLAAC.
bool has_stateful_dhcp(const config_map& config);

} // namespace troupe
