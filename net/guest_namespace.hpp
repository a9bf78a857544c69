#pragma once

#include "net/netlink.hpp"

// The interfaces in the network namespace of a container. `inside` is a route socket of that namespace.

namespace troupe {

/// The number by which that namespace knows the host's. -1: none of its interfaces is tied to the host.
outcome<int> host_namespace_id(nl_sock* inside);
/// Whether the interface's peer, parent or tunnel socket is on the host.
bool is_tied_to_host(rtnl_link* link, int host_id);
/// Such as "veth". Empty: it is hardware.
std::string_view kind_of_link(rtnl_link* link);
outcome<void> move_link_to_host(nl_sock* inside, rtnl_link* link, const std::string& name_on_host);

} // namespace troupe
