#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

/// Starts, changes or ends the probes of a running instance, by the keys health.* of its expanded config. True: its
/// status has changed, and has to be stored.
bool configure_probes(const instance_ptr& me, const config_map& config);

/// After a stop has timed out. The guest may still be shutting down, and is not restarted for a while.
void hold_health_restart(const instance_ptr& me);

} // namespace troupe
