#pragma once

#include "actors/config/config_keys.hpp"
#include "backends/instance/instance_driver.hpp"

#include <string>
#include <vector>

namespace troupe {

// Devices that stand for what the host has of a kind at the moment: usb, unix-hotplug, gpu, and unix-char and
// unix-block with required=false. What a running instance has got for them is kept in its status, beside the device's
// options, so that it can be taken away when the host has it no more.

/// The node of a unix-char or unix-block device. Null: it is not required, and the host does not have it. Blocks.
outcome<std::optional<node_plan>> node_of(const std::string& name, const config_map& device);
/// Where the host has, or will have, the nodes of the unix-char and unix-block devices that are not required.
std::vector<std::string> optional_node_paths(const device_map& devices);

bool is_found(const config_map& device);
/// What the host has for it now. invalid: it needs some, and there is none. Blocks.
outcome<std::vector<node_plan>> find_nodes(const std::string& name, const config_map& device);

void remember_nodes(config_map& device, const std::vector<node_plan>& nodes);
std::vector<node_plan> remembered_nodes(const std::string& name, const config_map& device);
/// The options alone.
device_map without_nodes(device_map devices);

} // namespace troupe
