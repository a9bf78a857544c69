#pragma once

#include "backends/instance/disk_changes.hpp"
#include "backends/instance/qemu/machine.hpp"

namespace troupe::qemu {

// The calls of `disk_changes`, by QEMU's dirty bitmaps.

outcome<void> add_bitmap(machine& it, const std::string& device, const std::string& bitmap, uint64_t granularity);
/// `directory`: the VM's, for the socket of the NBD server, which alone can export a bitmap.
outcome<std::vector<disk_range>> read_bitmap(machine& it, const std::string& directory, const std::string& device,
                                             const std::string& bitmap);
void remove_bitmaps(machine& it, const std::string& device, const std::string& prefix, const std::string& kept);

} // namespace troupe::qemu
