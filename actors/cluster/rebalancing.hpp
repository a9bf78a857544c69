#pragma once

#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/rebalance_plans.hpp"
#include "actors/messaging/serial_task.hpp"

namespace troupe {

inline constexpr const char* rebalance_entity = "cluster/rebalance";

/// For a fiber: asks the members for their load, and then plans on a blocking thread.
outcome<rebalance_record> find_rebalancing(services& with, const message<schema::RebalancePost>& request);

/// The job that makes the plan's moves.
job_request rebalancing_job(const rebalance_record& plan, std::shared_ptr<const header> head);
/// Waits for the moves of its plan that run, and makes the others.
outcome<void> resume_rebalancing(job_context& job);

/// Runs the rebalancing every cluster.rebalance.interval, on the leader. A failure raises a warning.
class rebalance_timer {
public:
  rebalance_timer(caf::event_based_actor* self, services& with)
      : with_{with}, self_{self}, runs_{self, [this] { report(rebalance()); }} {}

  /// Starts a rebalancing if one is due.
  void check();

private:
  outcome<void> rebalance();
  void report(const outcome<void>& how);

  services& with_;
  caf::event_based_actor* self_;
  std::optional<std::chrono::steady_clock::time_point> last_;
  serial_task runs_;
};

} // namespace troupe
