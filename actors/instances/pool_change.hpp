#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

// A running VM moves to another pool of its server. QEMU mirrors the root disk to the new volume, and the VM is paused
// from the end of that until it has switched, so both volumes are equal at the commit. After any crash, the volume
// that the record names has everything that the guest has written.

/// Adds the steps around the commit to a plan that has created the new volume with an empty disk.
void add_pool_change(saga& plan, const instance_data& me, const std::string& pool);

/// The step "instance.mirror", and its undo.
void mirror_to_pool(const instance_ptr& me, const step_act& act, const step_promise& promise);
void undo_mirror(const instance_ptr& me, const saga_step& step, const undo_promise& promise);
/// The step "instance.switch".
void switch_to_pool(const instance_ptr& me, const step_act& act, const step_promise& promise);

} // namespace troupe
