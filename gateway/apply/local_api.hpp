#pragma once

#include "actors/messaging/services.hpp"
#include "gateway/http/http_server.hpp"

#include <condition_variable>
#include <nlohmann/json.hpp>

namespace troupe {

struct local_request {
  std::string method, target;
  nlohmann::json body = {};
  std::string etag = {}, idempotency_key = {};
  uint32_t member = 0; // the cluster member that has to serve it; 0: it is routed like any other
};

struct local_reply {
  nlohmann::json metadata;
  std::string etag;
};

/// The daemon's own REST API, for threads that may block. The request's header names the caller and the parent
/// operation. Thread-safe.
class local_api {
public:
  /// Runs on the loop's thread.
  using entry_point = std::function<void(http_request, responder, const header&, uint32_t member)>;

  explicit local_api(services& with) : with_{with} {}

  /// Calls wait until then.
  void open(entry_point serve);
  /// Running and later calls fail with fault::cancelled. The entry point is not used after it has returned.
  void close();

  /// Also waits for the operation that the request has started, which is then the result.
  outcome<local_reply> call(const header& head, const local_request& request);
  /// False if it was closed in that time.
  bool pause(std::chrono::milliseconds time);

private:
  struct shared_state {
    std::mutex lock;
    std::condition_variable changed;
    entry_point serve;
    bool is_closed = false;
  };
  outcome<http_response> exchange(const header& head, const local_request& request);

  services& with_;
  const std::shared_ptr<shared_state> state_ = std::make_shared<shared_state>();
};

} // namespace troupe
