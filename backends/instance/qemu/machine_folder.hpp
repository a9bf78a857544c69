#pragma once

#include "backends/instance/qemu/machine_arguments.hpp"
#include "backends/instance/qemu/qemu_parts.hpp"

namespace troupe::qemu {

/// What a machine finds in its folder when it starts: QEMU's sockets, the config drive, and the way to its guest API.
/// `agent`: the program that the drive carries.
outcome<machine_ends> fill_folder(const boot_plan& plan, hardware_layout hardware, const std::string& directory,
                                  const parts& with, const std::string& agent);

} // namespace troupe::qemu
