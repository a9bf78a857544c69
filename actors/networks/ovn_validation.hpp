#pragma once

#include "actors/projects/uplink_claims.hpp"
#include "messages/rights.hpp"
#include "net/forward/listener.hpp"

namespace troupe {

// What the hooks validate of OVN networks, beside their driver.

/// Chooses the uplink and the MTU of a new network, and keeps the router's addresses of one that changes. Blocks.
outcome<void> complete_ovn_network(const snapshot& records, const principal& who, managed_network& wanted,
                                   const managed_network* before);
/// For the commit: allocates the router's addresses on the uplink, and validates all that the network takes there.
/// Returns the final config.
outcome<config_map> admit_ovn_network(const snapshot& now, managed_network wanted);
/// Whether a changed bridge or physical network still offers what its OVN networks use.
outcome<void> check_uplink_users(const snapshot& now, const managed_network& wanted);

/// Of a forward or load balancer. `own`: its record.
outcome<void> check_ovn_listener(const snapshot& now, const managed_network& network, const record_key& own,
                                 const address_listener& listener);
/// Peers route to each other's subnets, so those of a network and all its peers must differ.
outcome<void> check_peer_subnets(const snapshot& now, const managed_network& network, const managed_network& peer);

} // namespace troupe
