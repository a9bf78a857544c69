#pragma once

#include "actors/records/members.hpp"

namespace troupe {

// A member's address is its cluster.https_address, which it copies into its record. That commit needs a quorum, and the
// quorum may need the new address. So a member can also be told another member's address, and keeps it in table::meta
// until the record changes.

/// As IP:PORT. fault::invalid unless it is one address, and not that of every interface.
outcome<std::string> member_address(std::string_view given);
/// From cluster.https_address; empty: it is not a valid one.
std::string own_address(const snapshot& records);
/// The same checks, and that no other member has the address.
outcome<void> check_own_address(const snapshot& records, std::string_view given);
/// Whether an interface of this host has the address.
bool is_local_address(const std::string& address);

/// Where to reach a member whose record says `recorded`.
std::string address_of(const snapshot& records, member_id who, const std::string& recorded);
/// Adds nothing if `address_of` already gives that address.
void add_told_address(batch& into, const snapshot& records, const member_facts& who, const std::string& address);
/// Erases the addresses whose members' records have changed since.
void drop_told_addresses(batch& into, const snapshot& records);

struct address_change {
  batch others;   // what this member is told
  config_map own; // the server keys that change
};
/// `addresses`: by the members' names. One without a port keeps its port.
outcome<address_change> plan_addresses(const snapshot& records, const config_map& addresses);

} // namespace troupe
