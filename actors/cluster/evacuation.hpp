#pragma once

#include "actors/cluster/member_work.hpp"

namespace troupe {

// Both can be repeated, and then go on where they were.

/// Moves this member's instances to others, or stops them. `mode`: a value of cluster.evacuate for all; empty: each
/// one's own.
outcome<void> evacuate_member(job_context& job, const std::string& mode);
/// Brings them back, and starts those that it has stopped. `mode` "skip": they stay as they are.
outcome<void> restore_member(job_context& job, const std::string& mode);

} // namespace troupe
