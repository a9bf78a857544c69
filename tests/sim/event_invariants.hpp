#pragma once

#include "tests/sim/workload.hpp"

namespace troupe::sim {

/// Compares the event log of a founding member with the requests, their answers and the records. `has_gaps`: a member
/// was removed by force, and may have taken its last events along.
void check_events(const host& at, const request_log& requests, bool has_gaps);

} // namespace troupe::sim
