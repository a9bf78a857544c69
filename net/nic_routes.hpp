#pragma once

#include "net/netlink.hpp"
#include "net/nic.hpp"

namespace troupe {

// What leads packets from the host to a NIC: routes, neighbor proxy entries, the addresses of a routed NIC's host end,
// and forwarding.

/// An address with or without a prefix length.
outcome<cidr> parse_network(const std::string& text);
/// False: the link has the address.
outcome<bool> ensure_address(nl_sock* socket, int link, const std::string& address);

/// No route may take traffic from a subnet that the host is on.
outcome<void> check_nic_routes(nl_sock* socket, const nic_link& nic);
/// True: something was missing.
outcome<bool> ensure_nic_routes(nl_sock* socket, const nic_link& nic);
/// Removes what would outlive the NIC.
void remove_nic_routes(nl_sock* socket, const nic_link& nic);

} // namespace troupe
