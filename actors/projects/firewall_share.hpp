#pragma once

#include "actors/resources/hooks.hpp"
#include "net/network_setup.hpp"

// The size of what a project's networks, ACLs, address sets and listeners are compiled to. These functions read all of
// them.
namespace troupe {

struct firewall_usage {
  uint64_t rules = 0, entries = 0;
};
firewall_usage firewall_usage_of(const snapshot& records, const std::string& project);
/// Refuses a change that grows beyond `shares::firewall_rules` or `shares::firewall_entries`, now and at its commit.
outcome<void> keep_firewall_share(resource_change& change);
/// The same for a NIC that brings these ACLs to the network.
outcome<void> check_firewall_share(const snapshot& records, const network_id& network,
                                   const std::vector<std::string>& acls);

} // namespace troupe
