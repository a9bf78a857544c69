#pragma once

#include "net/network_driver.hpp"

namespace troupe {

/// It has nothing on the host. One actor (actors/ovn/) applies all OVN networks.
const network_driver& ovn_networks();

} // namespace troupe
