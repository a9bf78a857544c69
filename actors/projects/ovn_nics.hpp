#pragma once

#include "actors/config/instance_nics.hpp"
#include "actors/projects/uplink_claims.hpp"

namespace troupe {

inline bool is_on_ovn(const nic_facts& nic) { return nic.kind == nic_kind::ovn || nic.kind == nic_kind::nested; }

/// The port that a NIC asks for, without addresses.
ovn_port wanted_port(const config_map& device, const std::string& hwaddr);
uplink_claims claims_of_port(const network_id& network, const std::string& nic, const ovn_port& port);
/// The addresses of the network that no NIC may have: those of its listeners, and the source of its health checks.
std::vector<cidr> reserved_addresses(const snapshot& records, const managed_network& network);
/// Whether the port's static addresses and routes fit the network, whatever other NICs have.
outcome<void> check_port_fits(const managed_network& network, const ovn_port& port, const std::vector<cidr>& reserved);

/// Validates the OVN NICs that `before` does not have. `effective` is `with_ports`. `may_share`: it is a copy, which
/// may have the addresses of its original until one of them starts. The start validates them again.
outcome<void> check_ovn_nics(const snapshot& records, const expansion& effective, const device_map& before,
                             bool may_share);

} // namespace troupe
