#pragma once

#include <chrono>
#include <string>

namespace troupe {

// The points at which tests disturb a daemon (docs/internals/fault-injection.md). In the shipped daemon they do
// nothing. The programs for tests link tests/hooks/ in place of test_points.cpp. Any thread.

bool has_fault_points();
/// True: the action at this point has to fail. A test may also end or pause the process here.
bool fails_at_point(const std::string& point);
/// With `./dev test --jitter`, one call in `one_in` blocks for a random time of up to `longest`.
void jitter(unsigned one_in, std::chrono::microseconds longest);

} // namespace troupe
