#pragma once

#include "actors/operations/operations.hpp"
#include "runtime/fiber_mutex.hpp"

namespace troupe {

/// Runs the changes of each pool and each custom volume one after the other. A change is planned only when the one
/// before it has ended, so it sees that one's result. Part of the POOLS actor.
class change_queues {
public:
  using planner = std::function<outcome<std::shared_ptr<saga>>()>;

  change_queues(caf::event_based_actor* self, services& with) : self_{self}, with_{with} {}

  /// For a fiber: waits for the turn of `key`, and begins the saga. `key` is PROJECT/POOL/VOLUME, or POOL/ for a pool.
  outcome<operation_record> begin(const std::string& key, const planner& make_plan);
  /// Starts the next change. Does nothing for other operations, and when it is repeated.
  void end(const std::string& operation);

private:
  struct resource_queue {
    fiber_mutex turns;
    size_t length = 0; // with the change that has the turn
  };
  struct running_change {
    std::string key;
    fiber_mutex::guard turn;
    std::string claimant = {}; // empty: it holds nothing of its project's limits
  };

  outcome<operation_record> claim_and_begin(running_change& change, const planner& make_plan);
  void release(const running_change& change);

  caf::event_based_actor* self_;
  services& with_;
  std::map<std::string, resource_queue> queues_;  // by key
  std::map<std::string, running_change> running_; // by operation
};

} // namespace troupe
