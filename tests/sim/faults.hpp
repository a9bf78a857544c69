#pragma once

#include "tests/sim/world.hpp"

namespace troupe::sim {

/// Injects faults until that time, and returns when all have ended and each daemon runs. Each seed uses only some kinds
/// of fault, so that one kind does not always hide the effects of another. Needs a fiber.
void inject_faults(duration until);

} // namespace troupe::sim
