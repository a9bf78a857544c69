#pragma once

#include "messages/error.hpp"
#include "net/cidr.hpp"

#include <string>
#include <vector>

// The host's ARP and NDP entries on a bridge. Both functions block.
namespace troupe {

/// Deletes the learned entries with this MAC address on the interface.
outcome<void> forget_neighbor(int link, const std::string& hwaddr);
/// For each address, the port of the bridge behind which it is; empty if nothing answers for it within half a second.
outcome<std::vector<std::string>> locate_neighbors(const std::string& bridge, const std::vector<cidr>& addresses);

} // namespace troupe
