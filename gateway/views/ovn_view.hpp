#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/ovn_records.hpp"
#include "messages/rights.hpp"
#include "net/doctor/ovn_checks.hpp"

namespace troupe {

/// Asks the southbound database for the active gateway, so it blocks.
outcome<message<schema::NetworkState>> ovn_state(const services& with, const managed_network& network);
/// The router's addresses, and those of the instances on all members that `who` may see.
std::vector<message<schema::NetworkLease>> ovn_leases(const snapshot& records, const managed_network& network,
                                                      const principal& who);
/// The addresses of the routers on a bridge that is their uplink.
std::vector<message<schema::NetworkLease>> router_leases(const snapshot& records, const managed_network& uplink,
                                                         const principal& who);

/// What the checks of `troupe network doctor` need to know from the records.
outcome<ovn_diagnosis> ovn_diagnosis_of(const services& with, const managed_network& network);
/// The last packets from or to these addresses that a logged rule has dropped or rejected.
finding_list recent_denials(const services& with, const managed_network& network, const std::vector<cidr>& addresses);

} // namespace troupe
