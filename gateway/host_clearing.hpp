#pragma once

#include "actors/messaging/services.hpp"
#include "backends/instance/instance_driver.hpp"

namespace troupe {

// What a daemon leaves on the host when it ends is taken off it; records and files stay, and the next daemon puts it
// back. Both go on after a failure and answer with the first one.

/// Networks and the mounts of storage pools. When no instance runs and no actor is left.
outcome<void> clear_host(services& with);
/// The same where the database cannot be read, by what is found on the host. Instances are stopped first.
outcome<void> clear_host_by_traces(const state_dir& dir, instance_driver& containers, instance_driver& machines);

} // namespace troupe
