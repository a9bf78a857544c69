#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

/// Starts, changes or ends the probes of a running instance, by the keys health.* of its expanded config. True: its
/// status has changed, and has to be stored.
bool configure_probes(const instance_ptr& me, const config_map& config);

} // namespace troupe
