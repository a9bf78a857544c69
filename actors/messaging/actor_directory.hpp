#pragma once

#include "actors/messaging/message_trace.hpp"

#include <atomic>
#include <caf/actor_addr.hpp>
#include <chrono>
#include <map>
#include <mutex>

namespace troupe {

/// What is known about one running actor. Any thread.
struct actor_info {
  using time = std::chrono::steady_clock::time_point;
  struct open_request {
    std::shared_ptr<const actor_info> receiver; // the last one, if it was passed on
    time overdue;
  };

  std::string id, parent;
  std::string entity = {}; // the resource that it works on, if the id does not name it
  uint64_t restarts = 0;
  caf::actor_addr address = {};
  std::atomic<int64_t> waiting = 0; // sent and not handled yet
  std::atomic<uint64_t> handled = 0, busy_ns = 0;
  mutable std::mutex lock = {};
  std::map<uint64_t, open_request> requests = {}; // that it has sent, oldest first; under `lock`
};

/// All running actors of the supervision tree. Any thread.
class actor_directory {
public:
  /// Lists the actor until it ends.
  void enter(const std::shared_ptr<actor_info>& info, const caf::actor& actor);
  /// In the order of their ids.
  std::vector<std::shared_ptr<actor_info>> all() const;
  /// The tree as clients see it: each actor is followed by its descendants.
  std::vector<message<schema::Actor>> tree() const;
  /// For each actor that is late with a reply, the id of an actor that waits for it.
  std::map<std::string, std::string> overdue(actor_info::time now) const;

  message_trace trace;
  /// Set with each request that can become overdue. The stall watch clears it, and sleeps while it is clear.
  std::atomic<bool> has_requests = false;

private:
  struct listed {
    std::mutex lock;
    std::map<std::string, std::shared_ptr<actor_info>> by_id;
  };
  std::shared_ptr<listed> listed_ = std::make_shared<listed>(); // an actor may outlive the directory
};

} // namespace troupe
