#pragma once

#include "net/acl/acl_keys.hpp"

namespace troupe {

// clang-format off
inline constexpr config_key ovn_rows[] = {
    {"bridge.hwaddr", forms::hwaddr, "", "MAC address of the router on the network. If unset, one is generated"},
    {"bridge.mtu", forms::range<1280, 16384>, "1442",
     "MTU of the NICs. At creation: 1500, or less if the MTU of the tunnels requires it"},
    {"dns.domain", forms::domain, "lxd", "Domain of the instances' DNS names"},
    {"dns.search", forms::domains, "", "Search domains announced by DHCP. If unset, dns.domain"},
    {"dns.zone.forward", forms::domains, "", "Network zones with the instances' addresses, one per project"},
    {"dns.zone.reverse.ipv4", forms::domain, "", "Network zone with the IPv4 PTR records"},
    {"dns.zone.reverse.ipv6", forms::domain, "", "Network zone with the IPv6 PTR records"},
    {"ipv4.address", forms::bridge_address_v4, "none", "IPv4 address and subnet of the router (auto at creation)"},
    {"ipv4.dhcp", forms::boolean, "true", "Whether DHCP assigns IPv4 addresses"},
    {"ipv4.dhcp.ranges", forms::ranges_v4, "", "Address ranges of DHCP. If unset, the whole subnet"},
    {"ipv4.l3only", forms::boolean, "false", "Whether NICs get /32 addresses, and reach each other through the router"},
    {"ipv4.nat", forms::boolean, "false", "Whether outgoing IPv4 is translated (true at creation if auto)"},
    {"ipv4.nat.address", forms::ipv4, "", "Source address of outgoing IPv4. Needs ovn.ingress_mode=routed on the uplink"},
    {"ipv6.address", forms::bridge_address_v6, "none", "IPv6 address and subnet of the router (auto at creation)"},
    {"ipv6.dhcp", forms::boolean, "true", "Whether DHCPv6 provides settings"},
    {"ipv6.dhcp.stateful", forms::boolean, "false", "Whether DHCPv6 assigns IPv6 addresses"},
    {"ipv6.l3only", forms::boolean, "false", "Whether NICs get /128 addresses, and reach each other through the router"},
    {"ipv6.nat", forms::boolean, "false", "Whether outgoing IPv6 is translated (true at creation if auto)"},
    {"ipv6.nat.address", forms::ipv6, "", "Source address of outgoing IPv6. Needs ovn.ingress_mode=routed on the uplink"},
    {"network", forms::text, "", "The uplink, or none. If unset at creation, the only one that the project may use"},
    {"volatile.network.ipv4.address", forms::ipv4, "", "IPv4 address of the router on the uplink"},
    {"volatile.network.ipv6.address", forms::ipv6, "", "IPv6 address of the router on the uplink"},
};
// clang-format on

inline constexpr auto ovn_keys_known = joined_keys(ovn_rows, network_acl_keys);
inline constexpr network_keys ovn_keys{ovn_keys_known, "acceleration.parent", "hardware offload needs SR-IOV"};

} // namespace troupe
