#pragma once

#include "messages/error.hpp"
#include "net/nic.hpp"

#include <string>

namespace troupe {

// A guest must not configure the host's network. Both functions are idempotent.

/// Makes the host ignore router advertisements and ICMP redirects that arrive on the interface.
outcome<void> ignore_routers_on(const std::string& name);

/// Prepares the veth, tap or macvtap that the NIC has on the host, and removes the addresses and routes that the guest
/// has advertised there so far. Every path that creates or adopts such an interface calls this.
outcome<void> protect_host_from(const nic_link& nic);

} // namespace troupe
