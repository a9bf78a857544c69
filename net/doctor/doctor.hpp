#pragma once

#include "net/doctor/finding.hpp"
#include "net/network_setup.hpp"
#include "net/nic.hpp"

namespace troupe {

// The checks of `troupe network doctor`, in the order in which a packet meets their subjects. They read the host, send
// probes, and change nothing. All functions block.

/// Of a network of type bridge. `table`: the name of its firewall table.
finding_list diagnose_bridge(const network_setup& setup, const std::string& table);

struct diagnosed_nic {
  nic_link link;
  std::string instance;                   // as arguments of `troupe`: "c1 --project p"
  pid_t leader = 0;                       // of a container
  const network_setup* network = nullptr; // if it is on a managed bridge or an OVN network
  bool has_lease = false;                 // of a VM
  std::vector<cidr> allowed = {};         // the addresses that OVN lets it use
};
finding_list diagnose_nic(const diagnosed_nic& nic);

/// Whether the host has the interface, and it is up and has a carrier.
finding diagnose_parent(const std::string& name);

} // namespace troupe
