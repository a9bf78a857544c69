#pragma once

#include "actors/instances/instance_ref.hpp"
#include "backends/instance/machine_states.hpp"

// The saved state of a VM is its memory and devices, in a file of its root volume. The file is complete if it exists.
// It is valid only while `InstanceSpec.stateful` is set, which says that the guest has not run since. The next start
// removes any other. All these functions block.

namespace troupe {

/// Pauses the VM, and writes the file. `live_config` has its memory limit.
outcome<void> save_vm_state(const instance_ref& vm, const root_mount& root, const config_map& live_config);
/// fault::not_found: the file is missing, so the VM has to boot.
outcome<unique_fd> open_vm_state(const root_mount& root);
void remove_vm_state(const root_mount& root);

/// A copy that has started from its original's state gets its own identity. The state is removed, because it no longer
/// fits the disk. Does nothing if the state is the VM's own. fault::not_found: the VM has to boot.
outcome<void> assume_own_identity(machine_states& states, const boot_plan& plan, const unique_fd& state);

} // namespace troupe
