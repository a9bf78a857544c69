#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <vector>

namespace troupe {

/// Items that use resources are on hosts. The task is to move some of them so that the total cost falls, and no
/// constraint is broken that held before. Hosts, items, groups and resources are identified by their index.
struct assignment_problem {
  using amounts = std::vector<int64_t>; // one per resource
  static constexpr uint32_t none = std::numeric_limits<uint32_t>::max();

  struct resource {
    bool is_transient = false;  // an item that moves needs it on both hosts, so the moves fit in any order
    double excess_weight = 0;   // cost of each unit above a host's target
    double variance_weight = 0; // cost of (use - target)² / capacity
  };
  struct host {
    amounts capacity, target;
    amounts limit;                        // the use may not grow beyond it
    amounts background = {};              // use that belongs to no item; empty: none
    uint32_t zone = 0;                    // see group::zones_min
    uint32_t site = 0;                    // see group::needs
    std::vector<int32_t> move_costs = {}; // of an item from here, by its new host; empty: none
  };
  struct item {
    amounts demand;
    uint32_t host = 0; // at the start
    uint32_t group = none;
    double move_cost = 0;
  };
  struct group {
    bool is_exclusive = false; // no two of its items share a host
    uint32_t moves_max = none;
    uint32_t zones_min = 0;           // its items are in at least this many zones
    std::vector<uint32_t> needs = {}; // each of these groups has an item at every site where this one has
  };
  /// Free `first` is useless without `ratio` times as much of free `second`. Each missing unit costs `weight`.
  struct proportion {
    uint32_t first = 0, second = 0;
    double ratio = 1, weight = 0;
  };

  std::vector<resource> resources;
  std::vector<host> hosts;
  std::vector<item> items;
  std::vector<group> groups;
  std::vector<proportion> proportions;
  double group_move_weight = 0; // cost of each move of the group that has the most
  uint32_t moves_max = none;
  /// Whether the item may move to the host. Empty: always.
  std::function<bool(uint32_t item, uint32_t host)> allows = {};
};

} // namespace troupe
