#pragma once

#include "actors/messaging/services.hpp"
#include "backends/instance/root_mount.hpp"
#include "messages/config_map.hpp"
#include "messages/instance.capnp.h"

namespace troupe {

/// Prepares the root file system of a starting container with security.nesting for overlay mounts inside. If `root` is
/// an overlay itself, the volume is converted into a plain copy and `root` is updated. If the pool's file system cannot
/// hold overlays, a warning says so. `config` is the expanded one. Blocks.
outcome<void> prepare_nesting_root(services& with, schema::InstanceSpec::Reader spec, const config_map& config,
                                   root_mount& root);

} // namespace troupe
