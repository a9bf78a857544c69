#pragma once

#include "actors/messaging/services.hpp"
#include "gateway/migration/volume_receiver.hpp"

namespace troupe {

/// The step "instance.receive" of an instance with the source type conversion: a client uploads the disk image of a VM,
/// or the files of a container by rsync. Blocks.
outcome<void> receive_conversion(const services& with, transfer_link& from, storage_driver& driver, const step_act& act,
                                 const std::string& rsync, const transfer_progress& progress);

} // namespace troupe
