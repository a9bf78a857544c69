#pragma once

#include "actors/trash/trash_requests.hpp"

namespace troupe {

// The two loops of the trash's actor. Both rest while this server has no work for them.

/// Deletes the entries that expire or have to give way, and takes over those of members that have left.
void enforce_trash_limits(job_context& job, trash_requests& requests);

/// Stores the sizes of new entries. That may read whole volumes, so the other loop does not wait for it.
void measure_trash(job_context& job, trash_requests& requests);

} // namespace troupe
