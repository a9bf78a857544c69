#pragma once

#include "actors/messaging/services.hpp"
#include "messages/network_status.capnp.h"

#include <vector>

namespace troupe {

// The findings of `troupe network doctor` on this host. Both functions send probes, and block.

using network_findings = std::vector<message<schema::NetworkFinding>>;

/// Of the network with that name, or of all networks and the BGP sessions.
outcome<network_findings> diagnose_networks(const services& with, const std::string& project, const std::string& name);
/// Of the instance's NICs, and then of their networks.
outcome<network_findings> diagnose_instance(const services& with, const principal& who, const std::string& project,
                                            const std::string& name);

} // namespace troupe
