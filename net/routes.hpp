#pragma once

#include "net/netlink.hpp"

#include <linux/rtnetlink.h>

namespace troupe {

/// Distinguishes our routes on the host from those of the kernel and of others.
inline constexpr uint8_t own_route_protocol = 116;

struct route_entry {
  cidr to;
  int link = 0; // its index
  uint32_t table = RT_TABLE_MAIN;
  uint8_t protocol = own_route_protocol;
  std::optional<cidr> via = {};    // a gateway on the link, whatever its address
  std::optional<cidr> source = {}; // for the host's own packets
};

/// Adds the route. False: it exists. already_exists: another route has this destination.
outcome<bool> ensure_route(nl_sock* socket, const route_entry& route);
/// Replaces any route to the destination.
outcome<void> replace_route(nl_sock* socket, const route_entry& route);
/// Only if it is ours. A missing route is fine.
void remove_route(nl_sock* socket, const route_entry& route);
/// Adds the route to the subnet of one of the link's addresses, as the kernel does. False: there is one.
outcome<bool> ensure_connected_route(nl_sock* socket, int link, const cidr& address);

/// Makes the host answer ARP or NDP for the address on the link. False: it does already.
outcome<bool> ensure_neighbor_proxy(nl_sock* socket, int link, const cidr& address);
void remove_neighbor_proxy(nl_sock* socket, int link, const cidr& address);

/// The index of the interface through which the host reaches the address; 0: it has no route.
int link_towards(nl_sock* socket, const cidr& address);
/// An address that only a default route leads to.
cidr remote_address(int family);

} // namespace troupe
