#include "net/bridge/bridge_driver.hpp"
#include "net/macvlan/macvlan_driver.hpp"
#include "net/ovn/ovn_driver.hpp"
#include "net/physical/physical_driver.hpp"
#include "net/sriov/sriov_driver.hpp"

#include <array>

namespace troupe {

std::span<const network_driver* const> network_drivers() {
  static const std::array rows{
      &bridges(), &macvlans(), &ovn_networks(), &physicals(), &sriov_networks(),
  };
  return rows;
}

const network_driver* find_network_driver(std::string_view type) {
  for (auto* driver : network_drivers())
    if (driver->traits().type == type) return driver;
  return nullptr;
}

} // namespace troupe
