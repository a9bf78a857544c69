#pragma once

#include "backends/instance/machine_states.hpp"
#include "backends/instance/qemu/machine.hpp"

namespace troupe::qemu {

// A running VM changes to another volume of the same host. See `machine_states::mirror_volume` and `switch_volume`.

outcome<void> mirror_to_volume(machine& it, const volume_change& change, const machine_states::moved_bytes& moved);
/// `processes`: those of the VM's cgroup, among which is its TPM's.
outcome<void> switch_to_volume(machine& it, const volume_change& change, const share_host& host,
                               const std::vector<pid_t>& processes);

} // namespace troupe::qemu
