#pragma once

#include "net/acl/evaluator.hpp"
#include "net/doctor/finding.hpp"
#include "net/network_setup.hpp"
#include "persist/store.hpp"

// What a network does with the first packet of a connection, for `acl explain` and the doctor. Both functions block.
namespace troupe {

struct packet_path {
  acl_action action = acl_action::allow;
  std::vector<acl_verdict> verdicts = {}; // they point into the setup
  std::string note = {};                  // what happens besides the ACLs
};

/// Follows a listen address to its targets. Of several, one that refuses the packet is shown.
outcome<packet_path> path_of_packet(const snapshot& records, const network_setup& setup, const packet& first);
/// One finding for each target of this member's, or OVN's, listen addresses.
outcome<finding_list> diagnose_listeners(const snapshot& records, const network_setup& setup);

} // namespace troupe
