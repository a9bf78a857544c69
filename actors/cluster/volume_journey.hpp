#pragma once

#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/member_work.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/volumes.hpp"

namespace troupe {

// Custom volumes between the members of a cluster.

/// Asks a member to receive the volume, or to take it on a shared pool. An empty `mark` is for a failover.
member_request volume_arrival_request(std::shared_ptr<const header> head, const volume_place& volume,
                                      const std::string& mark, bool is_shared);

/// The first half of the step "instance.depart" for a custom volume.
outcome<void> send_volume_to_member(job_context& job, const step_act& departure);

/// A copy or refresh on this member whose source is on another one. It is a migration between the two.
outcome<job_request> plan_copy_from_member(const snapshot& records, const create_volume& request);

} // namespace troupe
