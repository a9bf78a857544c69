#pragma once

#include "actors/messaging/member_requests.hpp"
#include "actors/operations/operations.hpp"
#include "tests/sim/daemon.hpp"

namespace troupe::sim {

// Requests as the gateway sends them to the actors. All functions need a fiber.

/// nullopt: the daemon was down or has crashed. A request that is never answered fails the run.
std::optional<response> ask_at(host& at, role whom, const letter& request);
/// The same for a request that the gateway carries out in several steps.
std::optional<outcome<member_reply>> call_at(host& at, const member_request& request);
/// Waits for its end, also across restarts.
operation_record await_end(host& at, const std::string& operation);
/// A member whose daemon runs.
host& any_running_host();
inline snapshot records_of(const host& at) { return at.running->with->db.read(); }
inline bool has_left(const host& at) { return at.running && at.running->with && !is_clustered(records_of(at)); }

} // namespace troupe::sim
