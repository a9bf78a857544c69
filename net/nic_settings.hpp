#pragma once

#include "net/netlink.hpp"
#include "net/nic.hpp"

namespace troupe {

// The MTU and MAC address of a host interface while it is a physical NIC. Its own are noted in /run, where they
// outlive the daemon.

/// Gives the NIC's parent the NIC's settings. not_found: the parent is missing, perhaps in another instance.
outcome<void> override_link_settings(nl_sock* socket, const nic_link& nic);
/// If the interface has not returned to the host yet, its next use restores it.
void restore_link_settings(nl_sock* socket, const std::string& name);

} // namespace troupe
