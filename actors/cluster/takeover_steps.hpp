#pragma once

#include "actors/operations/saga.hpp"

namespace troupe {

/// For a fiber of the LEASE actor: runs one of the steps by which this member takes over volumes on a shared pool.
/// `instance.reach` checks that it can, `instance.take` takes them, and `instance.replaced` ends a pending replacement.
outcome<step_done> run_takeover_step(services& with, const saga_step& step);

} // namespace troupe
