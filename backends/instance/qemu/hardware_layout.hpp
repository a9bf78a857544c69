#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"

#include <cstdint>
#include <optional>
#include <vector>

namespace troupe::qemu {

/// The hardware that a guest sees. Guests name their NICs after it, so a VM keeps its layout for life.
enum class hardware_layout : uint8_t {
  legacy, // of VMs that older releases created: devices take the PCIe ports in order, and the first NIC is enp1s0
  lxd,    // what public images expect: the first NIC is enp5s0, and their loaders find the agent
};

/// "lxd" or "legacy". Older releases wrote no name, so an empty one means "legacy".
std::optional<hardware_layout> hardware_layout_named(std::string_view name);
/// Reads `image.vm_layout`; a VM without that key has the legacy layout. `invalid`: the value is unknown.
outcome<hardware_layout> hardware_layout_of(const config_map& config);

/// The id of a device that only the lxd layout has. A running QEMU is recognized by it.
constexpr const char* lxd_layout_marker = "stock-canonical";

/// The number of PCIe ports of a VM that boots with `nics` NICs and has room for `others` more devices.
int port_count(hardware_layout layout, int nics, int others);

enum class port_use : uint8_t { nic, other };
/// All `count` ports, in the order in which such a device takes a free one. Boot and hot-plug use the same order.
std::vector<int> port_order(hardware_layout layout, port_use use, int count);

} // namespace troupe::qemu
