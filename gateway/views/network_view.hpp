#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/network_records.hpp"
#include "messages/envelope.hpp"

#include <string>
#include <vector>

namespace troupe {

// What the host knows of a network; both read the host, so they block.

/// The host's link that shows the state of a network, managed or not.
std::string link_of_network(const services& with, const network_id& id);
/// Of any interface, managed or not; error not_found. Ports of a bridge: those that `who` may know of.
outcome<message<schema::NetworkState>> measure_network(const services& with, const network_id& id,
                                                       const principal& who);

/// Addresses given out, the network's own first; of instances, those that `who` may see.
outcome<std::vector<message<schema::NetworkLease>>>
leases_of(const services& with, const message<schema::NetworkSpec>& network, const principal& who);

/// The record without its secrets, unless `who` may change the network.
message<schema::NetworkSpec> shown_network(const principal& who, const std::string& project,
                                           const message<schema::NetworkSpec>& network);

/// Whether who comes through that project sees a network of that name, if there is one: restricted.networks.access.
bool shows_network(const snapshot& records, std::string_view project, std::string_view name);
/// Whether `who` sees the network in `home`, the project that has it.
bool sees_network_at_home(const snapshot& records, const principal& who, const std::string& home,
                          std::string_view name);

/// The host's own interfaces, which no network of ours is: for those who may see the host, and in project default only.
bool sees_host_links(const header& head);
struct host_link {
  std::string name, type; // bridge, bond, vlan, loopback, physical
};
/// Of one name, shown or not in lists: not_found.
outcome<host_link> find_host_link(const std::string& name);
/// What lists show.
outcome<std::vector<host_link>> list_host_links(const snapshot& records, const header& head);

} // namespace troupe
