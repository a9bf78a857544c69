#pragma once

#include "actors/messaging/services.hpp"
#include "backends/instance/instance_driver.hpp"
#include "messages/instance.capnp.h"

namespace troupe {

/// Adds the datasets of a starting container's volumes with zfs.delegate to its plan, and /dev/zfs if there are any.
/// The volumes must be in use already. Blocks.
outcome<void> delegate_volumes(const services& with, schema::InstanceSpec::Reader spec, const device_map& devices,
                               boot_plan& plan);

} // namespace troupe
