#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/readiness.hpp"

namespace troupe {

/// Recurring work of an actor. It runs on a fiber, and never twice at the same time. All requests that arrive during a
/// run share one further run. Destroying the task ends its run and its timer.
class serial_task {
public:
  serial_task(caf::event_based_actor* self, std::function<void()> body) : body_{std::move(body)}, fibers_{self} {}

  /// If no run is under way, one starts within this call.
  void request();
  /// Requests a run after that time, unless an earlier one is already scheduled.
  void request_after(std::chrono::nanoseconds delay);
  /// For a fiber: returns when the runs have ended that were requested before this call.
  void wait_for_requested();
  bool is_running() const { return started_runs_ > ended_runs_; }

private:
  void run_while_requested();

  const std::function<void()> body_;
  bool is_requested_ = false;
  uint64_t started_runs_ = 0, ended_runs_ = 0;
  change_signal run_ended_;
  std::optional<std::chrono::steady_clock::time_point> scheduled_at_;
  actor_fibers fibers_;
};

} // namespace troupe
