#pragma once

#include "tests/sim/world.hpp"

#include <set>

namespace troupe::sim {

/// Injects faults until that time, and returns when all have ended and each daemon runs. Each seed uses only some kinds
/// of fault, so that one kind does not always hide the effects of another. Needs a fiber.
void inject_faults(duration until, uint64_t seed);

struct fault_history {
  std::set<std::string> kinds;
  std::vector<std::string> crash_points; // of runtime/test_points.hpp
};
fault_history& faults_so_far();

} // namespace troupe::sim
