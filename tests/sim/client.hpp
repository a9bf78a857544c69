#pragma once

#include "actors/operations/operations.hpp"
#include "tests/sim/daemon.hpp"

namespace troupe::sim {

// Requests as the gateway sends them to the actors. All functions need a fiber.

/// nullopt: the daemon was down or has crashed. A request that is never answered fails the run.
std::optional<response> ask_at(host& at, role whom, const letter& request);
/// Waits for its end, also across restarts.
operation_record await_end(host& at, const std::string& operation);
/// A host whose daemon runs.
host& any_running_host();
inline snapshot records_of(const host& at) { return at.running->with->db.read(); }

} // namespace troupe::sim
