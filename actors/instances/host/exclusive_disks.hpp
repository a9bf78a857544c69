#pragma once

#include "actors/instances/host/instance_volumes.hpp"

namespace troupe {

/// Whether the device is a writable custom volume with `exclusive=true`.
bool is_exclusive_disk(const config_map& device);

/// Reserves the source of an exclusive disk for the instance with this `instance_key`, as long as `volume.claim` is
/// kept. fault::in_use: another instance runs or starts with it. Any thread.
outcome<void> reserve_exclusive_disk(const snapshot& records, const std::string& home, const std::string& instance,
                                     const config_map& device, disk_volume& volume);

} // namespace troupe
