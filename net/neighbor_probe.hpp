#pragma once

#include "net/nic.hpp"

namespace troupe {

/// Asks the network of the NIC's parent for the addresses in `probed`, by ARP and neighbor discovery. Blocks for 100 ms
/// unless there is nothing to ask. in_use: a neighbor has one of them. A parent that is down or no Ethernet interface
/// has no neighbors.
outcome<void> probe_neighbors(const nic_link& nic);

} // namespace troupe
