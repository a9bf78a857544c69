#pragma once

#include "actors/operations/saga.hpp"

// The steps that move a running VM to another pool (plans/pool_change.hpp). They run on a fiber.

namespace troupe {

class instance;

/// Returns when both volumes are equal, and the VM is paused.
outcome<void> mirror_to_pool(instance& me, const std::string& operation, const saga_step& step);
/// Makes a running `mirror_to_pool` fail.
void interrupt_mirror(instance& me);
/// The undo of `mirror_to_pool`: the VM goes on with its former volume.
outcome<void> discard_mirror(instance& me, const saga_step& step);
/// After the commit: the VM goes on with the new volume.
outcome<step_result> switch_to_pool(instance& me, const std::string& operation, const saga_step& step);

} // namespace troupe
