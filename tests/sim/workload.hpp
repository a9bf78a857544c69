#pragma once

#include "tests/sim/host.hpp"

#include <deque>

namespace troupe::sim {

/// What an operator has asked for, and has been told.
struct request_record {
  enum class result : uint8_t { unknown, succeeded, refused };

  std::string user; // unique, so that events name their request
  std::string verb, subject;
  std::string event = {}; // the action of the event that it causes exactly once; empty: it has none of its own
  result told = result::unknown;
};

/// Several operators work at the same time on a few names, until that time. Returns when all have had their answers.
/// Needs a fiber.
std::deque<request_record> run_workload(duration until);

} // namespace troupe::sim
