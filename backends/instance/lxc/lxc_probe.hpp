#pragma once

#include "backends/instance/instance_driver.hpp"

namespace troupe::lxc {

/// Connects from the network namespace of that init process. Blocks for up to the probe's time.
outcome<std::string> probe_from(pid_t leader, const network_probe& probe);

} // namespace troupe::lxc
