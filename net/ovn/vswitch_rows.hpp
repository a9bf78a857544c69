#pragma once

#include "net/ovn/uplink_links.hpp"
#include "net/ovsdb/transaction.hpp"

namespace troupe {

/// What this host's Open vSwitch should have.
struct vswitch_setup {
  std::string daemon_id, integration_bridge;
  config_map nics = {}; // host interface -> logical port
  std::vector<host_uplink> uplinks = {};
  std::map<std::string, unsigned> indexes = {}; // of those interfaces; 0: it does not exist
  std::set<std::string> removed = {};           // of the last plan
  std::set<std::string> replaced = {};          // perhaps before their rows had the index
};

struct vswitch_plan {
  config_map problems;           // why an interface cannot be added, by its name
  std::set<std::string> removed; // the interfaces whose removal ovs-vswitchd has yet to process
};

/// The database of this host's Open vSwitch, in $OVS_RUNDIR as for its own tools.
ovsdb_endpoint vswitch_endpoint();

/// Adds the operations to `to`. A pure function.
///
/// ovs-vswitchd can miss that an interface was replaced by another of the same name, and then forwards nothing. Such an
/// interface is removed, and added again by a later plan.
vswitch_plan plan_vswitch(ovsdb_transaction& to, const ovsdb_replica& has, const vswitch_setup& wanted);
/// Whether the interface is ours and belongs to that logical port.
bool is_plugged(const ovsdb_replica& has, const std::string& daemon_id, const std::string& host_name,
                const std::string& port);

/// Removes all that a daemon has added to Open vSwitch and to the host for OVN. Blocks.
outcome<void> clear_vswitch(const uplink_host& host);

} // namespace troupe
