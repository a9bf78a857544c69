#pragma once

#include "actors/messaging/cluster_view.hpp"

namespace troupe {

/// The cluster as this member sees it. Only the leader knows the lag, clock and tables of the others.
message<schema::ClusterHealth> cluster_health(const snapshot& records, const cluster_view& seen);

/// Raises a warning for each problem of `cluster_health` that is this member's to report, and resolves the others. The
/// leader reports for the cluster, and each member reports its own address and its own lack of a quorum.
void sync_health_warnings(const services& with);

/// How long a member without a leader goes on trusting the permissions in its database.
std::chrono::seconds stale_access_time(const snapshot& records);
/// fault::unavailable after that time, and until a member that has started has found a leader.
outcome<void> check_access_is_fresh(const snapshot& records, const cluster_view& seen);

} // namespace troupe
