#pragma once

#include "actors/jobs/job_run.hpp"

namespace troupe {

// The work of replication jobs. A replica is a stopped instance with security.protection.start, which the job refreshes
// from its source by a migration in pull mode. All calls block.

/// Creates or refreshes the replica of each instance that the job selects.
outcome<void> run_replication(job_run& run);

/// Turns replicas into ordinary instances, and starts those whose source was running. If the source answers, its
/// instance is first stopped, protected from starts, and replicated once more.
outcome<void> fail_over_replicas(job_run& run);

/// Starts copies of the replicas on an isolated network.
outcome<void> drill_replicas(job_run& run);

} // namespace troupe
