#pragma once

#include "actors/records/members.hpp"

namespace troupe {

/// The remote pools that a member cannot reach, although another online member can.
std::vector<std::string> pools_lost_by(const snapshot& records, member_id member);
/// Whether a failover from this member would start an instance that has lost its pool here.
bool needs_failover_for_pools(const snapshot& records);

} // namespace troupe
