#pragma once

#include "net/network_driver.hpp"

namespace troupe {

/// Networks of type sriov: each NIC is a virtual function of a host interface.
const network_driver& sriov_networks();

} // namespace troupe
