#pragma once

#include "actors/messaging/services.hpp"
#include "gateway/http/http_server.hpp"
#include "tests/sim/host.hpp"

namespace troupe::sim {

/// One run of trouped, from its start to its crash. It is never destroyed.
struct daemon : process {
  services* with = nullptr;
  http_server::handler unix_socket = {}, https = {}; // empty while it does not listen
  std::string shown_to_clients = {};                 // the fingerprint of that certificate
};
inline daemon& current_daemon() { return static_cast<daemon&>(*current_process()); }

/// Returns when it serves requests, or has crashed. Needs a fiber.
void start_daemon(host& on);
/// As by SIGKILL: what the database has not written is lost. Nothing happens if no daemon runs.
void crash_daemon(host& on);
/// Releases the locks that the process has taken with flock.
void release_file_locks(const process& of);

} // namespace troupe::sim
