#pragma once

#include "actors/instances/plans/instance_plans.hpp"

// A running VM moves to another pool of its server. QEMU mirrors the root disk to the new volume, and the VM is paused
// from the end of that until it has switched, so both volumes are equal at the commit. After any crash, the volume
// that the record names has everything that the guest has written.

namespace troupe {

/// Adds the steps around the commit to a plan that has created the new volume with an empty disk.
void add_pool_change(saga& plan, const instance_facts& me, const std::string& pool);

/// Identifies the QEMU process in the arguments of those steps.
std::string process_name_in(const status_record& status);

} // namespace troupe
