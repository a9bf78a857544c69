#pragma once

#include "actors/records/ovn_records.hpp"
#include "net/ovn/ovn_setup.hpp"

namespace troupe {

/// Collects all that the rows of an OVN network depend on from one read view. The same on all members.
outcome<ovn_setup> read_ovn_setup(const snapshot& records, const managed_network& network);

/// What a peer record stands for in an ACL; nothing while it is pending.
std::vector<cidr> prefixes_of_peer(const snapshot& records, const std::string& peer_key);

/// The members that may connect networks to their uplinks: those with the role ovn-chassis, or all if none has it.
std::vector<member_id> gateway_members(const snapshot& records);

} // namespace troupe
