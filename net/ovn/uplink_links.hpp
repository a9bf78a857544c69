#pragma once

#include "net/network_setup.hpp"

#include <set>

namespace troupe {

// The host interfaces that connect Open vSwitch to the uplinks. All functions block, and are idempotent.

struct host_uplink {
  managed_network network; // as this member has it
  std::string physical_network;
  // The result of `prepare_uplinks`:
  std::string bridge = {}; // of Open vSwitch; empty: it has a `problem`
  std::string port = {};   // the interface in `bridge`; empty: the bridge is the host's own
  std::string problem = {};
};

/// The host interface of a bridge or a physical network.
std::string uplink_parent(const managed_network& uplink);
/// Refuses an interface that would lose its addresses as a port of Open vSwitch.
outcome<void> check_uplink_parent(const managed_network& uplink);

struct uplink_host {
  std::string daemon_id;
  std::string note; // the file that lists the changes to the host. It exists while Open vSwitch has our rows
  std::set<std::string> ovs_bridges = {};
};
/// Creates the veth pairs and VLAN interfaces that these uplinks need, and undoes the changes for all others. An
/// uplink without a carrier is connected, and has a `problem`.
outcome<std::vector<host_uplink>> prepare_uplinks(const uplink_host& host, std::vector<host_uplink> uplinks);

/// Whether Open vSwitch forwards in user space. It then cannot complete the checksums that a sender has left to the
/// hardware.
bool has_userspace_datapath();
/// `socket`: any socket in the network namespace of the interface.
outcome<void> disable_checksum_offload(int socket, const std::string& name);
/// Keeps the host's own IP stack off an interface that belongs to Open vSwitch.
outcome<void> hide_host_from(const std::string& name);

} // namespace troupe
