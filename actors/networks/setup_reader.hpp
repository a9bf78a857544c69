#pragma once

#include "actors/records/network_status.hpp"
#include "net/network_driver.hpp"

namespace troupe {

/// Collects all that depends on the network from one read view.
outcome<network_setup> read_setup(const snapshot& records, const network_driver& driver, managed_network network);

/// The forwards and load balancers that this member has on the network, with the health of their backends.
outcome<std::vector<address_listener>> own_listeners(const snapshot& records, const network_id& id);

/// Whether the network or one of its NICs here has ACL keys.
bool uses_acls(const snapshot& records, const managed_network& network);

} // namespace troupe
