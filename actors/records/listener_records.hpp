#pragma once

#include "actors/records/network_records.hpp"
#include <set>

// The stored forwards and load balancers.
namespace troupe {

outcome<address_listener> parse_listener(table where, std::string_view bytes);
/// Those of all members, without the addresses of named instances.
std::vector<address_listener> listeners_of(const snapshot& records, const network_id& id);
/// Gives the targets that name an instance the address of its first NIC on the network. `member` listens.
void resolve_targets(const snapshot& records, const network_id& id, uint32_t member,
                     std::span<address_listener> listeners);
bool has_named_targets(const snapshot& records, const network_id& id);
/// The targets that are given as addresses.
std::set<std::string> target_addresses(const snapshot& records, const network_id& id);
/// Refuses if a target in project default names an instance of this project. The next owner of the name would get its
/// traffic.
outcome<void> check_not_targeted(const snapshot& records, const std::string& project);

} // namespace troupe
