#pragma once

#include "persist/store.hpp"

namespace troupe {

/// For the leader of a cluster. Refuses a batch that breaks a strict placement rule, an overcommit ratio or the
/// failover reserve, however the change came about. What was broken before may stay so. Adds the batch's effects on
/// the index of actors/cluster/placement_records.hpp, which it builds as soon as all members can keep it.
outcome<void> keep_placement(batch& what, const snapshot& records);

} // namespace troupe
