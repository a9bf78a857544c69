#pragma once

#include "scheduling/assignment.hpp"

namespace troupe {

struct assignment {
  std::vector<uint32_t> hosts; // by item
  double cost = 0;
};

/// Tells which share of its budget a search has used after that many steps. The search ends at 1.
using search_progress = std::function<double(uint64_t steps)>;

/// The cheapest valid assignment that simulated annealing finds. It costs at most as much as the start. If `progress`
/// depends only on the steps, the result depends only on the arguments.
assignment improve_assignment(const assignment_problem& problem, const search_progress& progress, uint64_t seed = 1);

} // namespace troupe
