#pragma once

#include "backends/instance/machine_states.hpp"
#include "backends/instance/qemu/machine.hpp"

namespace troupe::qemu {

// Copies of a running VM's disks. Mirror number N is a job of QEMU that writes to the block node `mirror_target(N)`.

std::string mirror_target(size_t number);
/// Starts to copy the disk of that device. The caller has added the target node.
outcome<void> start_mirror(machine& it, size_t number, const std::string& device, uint64_t bytes_per_second = 0);
/// Waits until the first `count` mirrors are complete. From then on each write of the guest goes to both disks.
outcome<void> await_mirrors(machine& it, size_t count, const machine_states::moved_bytes& moved);
/// For a paused VM: ends them, with everything written to their targets.
outcome<void> finish_mirrors(machine& it, size_t count);
/// Makes all mirrors fail. Does not wait.
void cancel_mirrors(machine& it);
/// Removes all mirrors and their targets, also those of a daemon that has died.
void clear_mirrors(machine& it);

} // namespace troupe::qemu
