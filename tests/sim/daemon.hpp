#pragma once

#include "actors/messaging/services.hpp"
#include "tests/sim/host.hpp"

namespace troupe::sim {

/// One run of trouped, from its start to its crash. It is never destroyed.
struct daemon : process {
  services* with = nullptr;
};

/// Returns when its actors serve requests. Needs a fiber.
void start_daemon(host& on);
/// As by SIGKILL: what the database has not written is lost. Nothing happens if no daemon runs.
void crash_daemon(host& on);

} // namespace troupe::sim
