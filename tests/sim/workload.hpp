#pragma once

#include "tests/sim/requests.hpp"

#include <deque>

namespace troupe::sim {

using request_log = std::deque<request_record>;

/// Several operators work at the same time on a few names, until that time. Returns when all have had their answers.
/// Needs a fiber.
request_log run_workload(duration until);

} // namespace troupe::sim
