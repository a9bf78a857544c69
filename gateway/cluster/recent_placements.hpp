#pragma once

#include "actors/cluster/placement.hpp"

#include <chrono>
#include <list>
#include <mutex>

namespace troupe {

/// Places new instances, and counts those that have no record yet: else all of a burst would go to one member.
/// Thread-safe.
class recent_placements {
public:
  /// `name` may be empty. `keeps`: the instance will be asked for; a dry run counts for nobody.
  outcome<placement_result> place(const snapshot& records, const principal& who, const placement_wish& wish,
                                  const std::string& name, bool keeps);

private:
  struct placed {
    std::string key;
    instance_model instance;
    member_id on;
    std::chrono::steady_clock::time_point until;
  };

  std::mutex lock_;
  std::list<placed> recent_;
};

} // namespace troupe
