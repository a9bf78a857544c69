#include "backends/instance/qemu/hardware_layout.hpp"

#include <algorithm>
#include <numeric>

namespace troupe::qemu {
namespace {

// Firmware gives port N the PCI bus N + 1, and Linux names a NIC after its bus.
constexpr int first_nic_port = 4;

} // namespace

std::optional<hardware_layout> hardware_layout_named(std::string_view name) {
  if (name.empty() || name == "legacy") return hardware_layout::legacy;
  if (name == "lxd") return hardware_layout::lxd;
  return std::nullopt;
}

outcome<hardware_layout> hardware_layout_of(const config_map& config) {
  if (auto layout = hardware_layout_named(get(config, "image.vm_layout"))) return *layout;
  return fail(fault::invalid, "image.vm_layout must be \"lxd\" or \"legacy\"");
}

int port_count(hardware_layout layout, int nics, int others) {
  if (layout == hardware_layout::legacy) return nics + others;
  return std::max(nics + others, first_nic_port + std::max(nics, 1));
}

std::vector<int> port_order(hardware_layout layout, port_use use, int count) {
  std::vector<int> order(static_cast<size_t>(count));
  std::iota(order.begin(), order.end(), 0);
  if (layout == hardware_layout::legacy || count <= first_nic_port) return order;
  // Other devices fill the ports below the NICs and then the last ones, so that NICs get consecutive names.
  std::reverse(order.begin() + first_nic_port, order.end());
  if (use == port_use::nic) std::reverse(order.begin(), order.end());
  return order;
}

} // namespace troupe::qemu
