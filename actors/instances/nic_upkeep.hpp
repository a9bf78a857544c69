#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

// A running instance's NICs and firewall rules are repaired when the kernel reports a change. In the instance's actor.

/// Watches the devices that the instance has now, and checks them once. Call it after each change of them.
void keep_up_nics(const instance_ptr& me);
void end_nic_upkeep(instance_data& me);

} // namespace troupe
