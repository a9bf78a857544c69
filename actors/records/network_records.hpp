#pragma once

#include "actors/records/records.hpp"
#include "net/network_driver.hpp"

namespace troupe {

// Managed networks as this host has them. `directory`: where they keep files (state_dir::networks); a caller that only
// reads their config needs none.

managed_network to_network(const snapshot& from, schema::NetworkSpec::Reader spec, const std::string& directory = {});
/// not_found: there is none.
outcome<managed_network> find_network(const snapshot& from, const network_id& id, const std::string& directory = {});
/// Of all projects, except the one with that ID.
std::vector<managed_network> all_networks(const snapshot& from, const std::string& directory = {},
                                          const network_id& except = {});

/// The network that a NIC of an instance or profile in `project` names. A `parent` is an interface of the host, which
/// only a network of project default can have.
network_id network_of_nic(const snapshot& from, std::string_view project, const config_map& device);

/// The NICs as they are on the host, with the options that their networks decide. Users and project rules see only what
/// the devices themselves say. It also drops a soft memory limit that would lift the project's limits.memory.
expansion with_ports(const snapshot& from, expansion effective);
/// The options that the network of a NIC decides; empty: none.
config_map port_of(const snapshot& from, std::string_view project, const config_map& device);

/// The tables of the resource kinds that depend on networks.
struct network_table_ids {
  table acls, address_sets, forwards, load_balancers, zones, zone_records, peers;
};
const network_table_ids& network_tables();

/// PROJECT/NAME of the zone, whose name is unique among all projects; empty if there is none.
std::string zone_key(const snapshot& from, std::string_view name);

/// For `saga::admit` of a change that can conflict with another network's. Concurrent ones are validated in turn.
batch in_turn_with_networks(const snapshot& now);

} // namespace troupe
