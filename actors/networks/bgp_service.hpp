#pragma once

#include "actors/records/records.hpp"
#include "net/bgp/bgp.hpp"

namespace troupe {

/// This member's BGP server with the peers and prefixes of all its networks. nullopt unless core.bgp_address,
/// core.bgp_asn and core.bgp_routerid are set.
outcome<std::optional<bgp_server>> read_bgp_server(const snapshot& records);

} // namespace troupe
