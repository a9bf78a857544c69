#pragma once

#include "actors/records/members.hpp"
#include "tests/sim/daemon.hpp"

#include <nlohmann/json.hpp>

namespace troupe::sim {

// A client of the REST API on a daemon's Unix socket. The requests need a fiber.

using nlohmann::json;

struct rest_call {
  std::string method, target;
  json body = {};
  uint32_t uid = 0;
  std::string idempotency_key = {};
  std::string plan = {};        // the digest that binds it
  bool is_unprivileged = false; // it comes by the socket for users
};

struct rest_reply {
  int status = 0; // 0: the daemon was down, or has crashed
  json metadata = {};
  std::string code = {}, error = {};

  bool is_success() const { return status >= 200 && status < 300; }
};

/// A request that is never answered fails the run.
rest_reply call(host& at, const rest_call& request);
/// Waits for the end of an operation that `entry` has reported, also across restarts, and returns it. Null: its member
/// has left the cluster.
json await_end(host& entry, const std::string& operation);
/// The same for the operation that the request starts, if it does. The result is that of the whole.
outcome<json> call_to_end(host& at, const rest_call& request);
/// Fails the run unless that succeeds.
json must_call(host& at, const rest_call& request);

std::string body_text(const http_response& response);

inline snapshot records_of(const host& at) { return at.running->with->db.read(); }
inline bool serves(const host& at) { return at.running && at.running->unix_socket; }
/// It has left the cluster, or has not joined it.
inline bool is_outside(const host& at) { return serves(at) && !is_clustered(records_of(at)); }
/// A member whose daemon runs.
host& any_running_host();

} // namespace troupe::sim
