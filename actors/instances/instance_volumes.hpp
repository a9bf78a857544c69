#pragma once

#include "actors/devices/disk_volumes.hpp"
#include "actors/instances/volume_ids.hpp"
#include "actors/messaging/services.hpp"

namespace troupe {

/// Borrows the custom volumes that the devices name, of the project `home`. Blocks. The error is of the first without
/// which the instance cannot be; the others are lent all the same. With a `user`, their IDs are prepared for it.
outcome<void> lend_disks(const services& with, const std::string& home, const device_map& devices,
                         instance_volumes& into, const volume_user* user = nullptr);

} // namespace troupe
