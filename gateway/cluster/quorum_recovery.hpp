#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"

namespace troupe {

/// How far this member's copy of the cluster's log goes.
message<schema::LogPosition> own_log_position(const services& with);

/// For a cluster that has lost a majority of its voters for good: asks all members, and says which are lost. With
/// `confirm`, and if those are the ones that the request names, this member goes on as the only voter, and they are
/// shut out. Refused if another member has more of the log. For a fiber.
outcome<message<schema::ClusterRecovery>> recover_quorum(const services& with, const header& head,
                                                         const message<schema::ClusterRecovery>& request);

} // namespace troupe
