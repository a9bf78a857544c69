#pragma once

#include "actors/records/records.hpp"
#include "net/bgp/bgp.hpp"
#include "net/network_setup.hpp"

namespace troupe {

/// This member's BGP server with the peers and prefixes of all its networks. nullopt unless core.bgp_address,
/// core.bgp_asn and core.bgp_routerid are set.
outcome<std::optional<bgp_server>> read_bgp_server(const snapshot& records);

/// Has BIRD parse the peers that the network gains. Blocks.
outcome<void> check_new_bgp_peers(const snapshot& records, const config_map& before, const managed_network& wanted);

} // namespace troupe
