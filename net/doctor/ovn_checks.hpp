#pragma once

#include "net/doctor/finding.hpp"
#include "net/ovn/ovn_setup.hpp"
#include "net/ovsdb/server_address.hpp"

namespace troupe {

// The checks of `troupe network doctor` for OVN. They read the databases over connections of their own, and block.

/// The southbound database for external_ids:ovn-remote of this host's Open vSwitch.
using southbound_lookup = std::function<outcome<ovsdb_endpoint>(const std::string& remote)>;

struct ovn_diagnosis {
  ovn_setup setup;
  ovsdb_endpoint northbound;
  southbound_lookup southbound;
  std::string integration_bridge;
  std::optional<managed_network> uplink = {}; // as this member has it
  config_map other_chassis = {};              // by the member's name; empty: it has reported none
};

/// The databases, this host's chassis, its tunnels, and the gateway.
finding_list diagnose_ovn(const ovn_diagnosis& it);
/// Whether ovn-controller has bound the interface of a NIC to its logical port.
finding diagnose_ovn_port(const std::string& nic_name, const std::string& host_name, const std::string& port);

/// The host name of the chassis that connects the network to its uplink; empty: none does.
outcome<std::string> active_gateway(const ovn_names& names, const southbound_lookup& southbound);

} // namespace troupe
