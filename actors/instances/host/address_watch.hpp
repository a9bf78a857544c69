#pragma once

#include "messages/error.hpp"
#include "runtime/loop.hpp"

#include <sys/types.h>

namespace troupe {

/// Calls `changed` once, on the loop's thread, when the addresses of that process' container may have changed. Dropping
/// the result ends the watch. Any thread but an actor's.
outcome<std::shared_ptr<void>> watch_addresses(loop& on, pid_t leader, std::function<void()> changed);

} // namespace troupe
