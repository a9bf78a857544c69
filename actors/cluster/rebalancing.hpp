#pragma once

#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/rebalance_plans.hpp"

namespace troupe {

inline constexpr const char* rebalance_entity = "cluster/rebalance";

/// Asks the members for their load, and then plans on a blocking thread. `then` runs in the actor.
void find_rebalancing(services& with, caf::event_based_actor* self, const message<schema::RebalancePost>& request,
                      const std::function<void(const outcome<rebalance_record>&)>& then);

/// The job that makes the plan's moves.
job_request rebalancing_job(const rebalance_record& plan, std::shared_ptr<const header> head);
/// Waits for the moves of its plan that run, and makes the others.
outcome<void> resume_rebalancing(job_context& job);

/// Runs the rebalancing every cluster.rebalance.interval, on the leader. A failure raises a warning.
class rebalance_timer : public std::enable_shared_from_this<rebalance_timer> {
public:
  /// `begin` starts the job, and calls its second argument if it cannot.
  using job_starter = std::function<void(job_request, std::function<void(const outcome<void>&)>)>;
  rebalance_timer(services& with, caf::event_based_actor* self) : with_{with}, self_{self} {}

  /// Starts a rebalancing if one is due.
  void check(const job_starter& begin);

private:
  void end(const outcome<void>& how);

  services& with_;
  caf::event_based_actor* self_;
  std::optional<std::chrono::steady_clock::time_point> last_;
  bool is_running_ = false;
};

} // namespace troupe
