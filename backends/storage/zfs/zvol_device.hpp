#pragma once

#include "backends/storage/managed/part_store.hpp"

#include <chrono>

namespace troupe {

/// Opens the device of a zvol, which the kernel creates some time after `volmode=dev`. Each candidate is asked for its
/// name, since udev's links may be late or stale. nullopt: it did not appear within that time.
std::optional<attached_part> open_zvol(const std::string& name, std::chrono::milliseconds patience);
/// Returns when the kernel has removed the node, some time after `volmode=none`, or after two seconds.
void await_no_zvol(const std::string& node);
/// Whether a file system is mounted from the device, or QEMU has it open.
bool is_zvol_in_use(const std::string& node);

} // namespace troupe
