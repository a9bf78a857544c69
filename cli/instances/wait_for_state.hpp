#pragma once

#include "cli/remote/remote.hpp"

namespace troupe {

class interrupt;

/// What `--wait` and `troupe wait` take.
inline constexpr const char* states_to_wait_for = "running stopped paused ready agent deleted address ipv4 ipv6 "
                                                  "healthy unhealthy crashed oom-killed start-failed restart-required";

/// Waits until an instance is in a state: events tell when to look. "agent": commands can be run in it, which takes a
/// virtual machine a while. `timeout_s`: -1 for ever. `was_started`: the guest's end is a failure.
outcome<void> wait_for_state(const remote& on, const interrupt& stop, const std::string& instance,
                             const std::string& state, long timeout_s, bool was_started = true);

} // namespace troupe
