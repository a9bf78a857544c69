#pragma once

#include "actors/cluster/placement_records.hpp"

namespace troupe {

struct placed_instance {
  std::string key; // PROJECT/NAME
  uint64_t id = 0;
  instance_model model;

  std::string name() const { return key.substr(key.find('/') + 1); }
};

/// An instance before and after a batch. At least one of the two is there.
struct placement_change {
  std::optional<placed_instance> before, after;
};

/// The instances of which the batch changes the name, the member, the reservation or the rules, also by a profile.
std::vector<placement_change> placement_changes(const snapshot& records, const batch& what);
/// Reads all instances.
std::vector<placed_instance> all_placed_instances(const snapshot& records);

} // namespace troupe
