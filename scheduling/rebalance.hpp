#pragma once

#include "scheduling/cluster_model.hpp"

#include <array>
#include <memory>
#include <span>

namespace troupe {

/// A running instance that may be moved.
struct movable_instance {
  instance_model model;
  /// By index in cluster_model::members: whether the member has its architecture, pools and so on. Null: all have.
  std::shared_ptr<const std::vector<bool>> eligible = {};
};

struct rebalance_limits {
  uint32_t moves_max = 1;
  double threshold = 20; // by how many percentage points a load of the source must exceed that of the target
};

/// What is balanced, in percent of a member's capacity: used memory, used CPU time and reserved memory.
using member_loads = std::array<double, 3>;

struct rebalance_plan {
  struct move {
    size_t instance; // its index among the movable ones
    uint32_t to;     // a member's id
    std::string reason;
    double gain; // by how much the imbalance falls. Only a move for a rule's sake may raise it
  };
  struct member {
    uint32_t id;
    member_loads before, after;
  };
  std::vector<move> moves;
  std::vector<member> members; // those that take part: they are available, and their load is known
  /// The standard deviation of the loads from their means. Each member counts by its capacity.
  double imbalance_before = 0, imbalance_after = 0;
};

/// First moves instances to where their rules are better met, and then evens out the loads. The moves fit and obey the
/// rules in any order, and also if some are left out. A move for balance lowers the imbalance, so no later plan
/// reverses it while the loads stay the same. Takes up to a few seconds.
rebalance_plan plan_rebalance(cluster_model cluster, std::span<const movable_instance> instances,
                              const rebalance_limits& limits);

} // namespace troupe
