#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/services.hpp"
#include "gateway/http/http_server.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

struct local_request {
  std::string method, target;
  nlohmann::json body = {};
  std::string etag = {}, idempotency_key = {};
  uint32_t member = 0; // the cluster member that has to serve it; 0: it is routed like any other
  std::string if_id = {}, if_plan = {};
};

struct local_reply {
  nlohmann::json metadata;
  std::string etag, id;
};

/// The daemon's own REST API, for fibers. The request's header names the caller and the parent
/// operation.
class local_api {
public:
  /// Runs on the loop's thread.
  using entry_point = std::function<void(http_request, responder, const header&, uint32_t member)>;

  explicit local_api(services& with) : with_{with} {}

  /// Calls wait until then.
  void open(entry_point serve);
  /// The entry point is not used after it has returned.
  void close();

  /// Also waits for the operation that the request has started, which is then the result.
  outcome<local_reply> call(const header& head, const local_request& request);

private:
  outcome<http_response> exchange(const header& head, const local_request& request);

  services& with_;
  // On the loop's thread.
  entry_point serve_;
  std::vector<std::function<void()>> early_;
};

} // namespace troupe
