#pragma once

#include "actors/operations/job.hpp"

namespace troupe {

// cluster.evacuate_on_shutdown. Both functions run in the MOVES actor, and do nothing if they are not due.

/// Answered when the evacuation has ended.
struct host_shuts_down {};

outcome<void> evacuate_for_shutdown(job_context& job);
/// Waits for the quorum and the pools first.
outcome<void> restore_after_shutdown(job_context& job);

} // namespace troupe
