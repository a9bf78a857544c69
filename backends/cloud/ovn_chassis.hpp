#pragma once

#include "backends/cloud/cloud_model.hpp"
#include "messages/error.hpp"

// Open vSwitch and ovn-controller on this host. With systemd, the units of Debian's packages run them, because the host
// may have bridges of its own. All functions block, and are idempotent.
namespace troupe::cloud {

bool has_chassis_units();
/// Why this host cannot become a chassis of a new cloud; empty if it can.
std::string chassis_obstacle();

/// Starts the units. Restarts an ovs-vswitchd that has started too early in the boot, and so forwards nothing.
outcome<void> start_chassis_units();
/// The flows stay meanwhile. Does nothing without systemd.
outcome<void> restart_controller_unit();
/// Without systemd: the commands of the three programs, by name.
outcome<std::map<std::string, names>> prepare_chassis_programs(const share& of);

/// Connects the chassis to the cloud's databases, and returns its name.
outcome<std::string> configure_chassis(const share& of, const std::string& tunnel_address);
/// For the userspace datapath, whose tunnels end in a bridge.
outcome<void> add_tunnel_bridge(const std::string& bridge, const std::string& port);
/// Removes the settings of a cloud, if Open vSwitch runs and has any. Without systemd, also all bridges.
outcome<void> unconfigure_chassis(const std::string& tunnel_bridge);

} // namespace troupe::cloud
