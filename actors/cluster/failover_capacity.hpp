#pragma once

#include "actors/records/members.hpp"
#include "scheduling/cluster_model.hpp"

namespace troupe {

/// The memory and CPUs that each member's stopped instances reserve. A failover may give them to running ones. Reads
/// all instances.
std::map<member_id, reservation> reserved_by_stopped(const snapshot& records);

} // namespace troupe
