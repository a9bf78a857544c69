#pragma once

#include "actors/events/subscription.hpp"
#include "actors/messaging/services.hpp"

#include <map>

namespace troupe {

/// From the EVENTS actor to itself: opens the one reader of a group. The request is authorized already.
struct open_group_reader {
  open_subscription request;
};

/// The workers of the EVENTS actor, by durable subscription. Each group is an ordinary reader of its subscription,
/// which acknowledges what its workers have completed without a hole.
class worker_groups {
public:
  worker_groups(caf::event_based_actor* self, services& with) : self_{self}, with_{with} {}

  /// Opens the subscription if this is its first worker. `check` runs when it is open. Delivers a subscription_ptr.
  void join(uint64_t id, const open_subscription& request, const std::function<outcome<void>()>& check,
            const sure_promise& promise);
  bool has(uint64_t id) const { return members_.contains(id); }
  /// These ignore the IDs of other readers. A worker gets deliveries from `start` on.
  void start(uint64_t id);
  void leave(uint64_t id);
  void complete(const complete_events& what);
  void retry(const retry_event& what);

  /// Fills in `workers` and `unacknowledged`, and corrects `connected`.
  void describe(durable_facts& facts) const;

private:
  struct group;
  using group_ptr = std::shared_ptr<group>;
  void open(const group_ptr& it, open_subscription request);
  void advance_soon(const group_ptr& it);
  void advance(const group_ptr& it);
  void end(const group_ptr& it, error why);

  caf::event_based_actor* self_;
  services& with_;
  std::map<std::string, group_ptr> groups_;
  std::map<uint64_t, group_ptr> members_;
};

/// The name of the cluster member at which all workers of that subscription meet. Empty: any.
std::string member_for_workers(const services& with, const snapshot& records, const std::string& durable);

} // namespace troupe
