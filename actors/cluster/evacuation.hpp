#pragma once

#include "actors/cluster/cluster_job.hpp"

namespace troupe {

// Both can be repeated, and then go on where they were.

/// Moves this member's instances to others, or stops them. `mode`: a value of cluster.evacuate for all; empty: each
/// one's own.
void evacuate_member(const job_ptr& job, const std::string& mode, const job_then& then);
/// Brings them back, and starts those that it has stopped. `mode` "skip": they stay as they are.
void restore_member(const job_ptr& job, const std::string& mode, const job_then& then);

} // namespace troupe
