#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/records/records.hpp"

namespace troupe {

class instance;

/// Runs the health probes of a guest as long as it exists. It keeps the health in the status, and restarts an unhealthy
/// guest if health.restart is set.
class health_monitor {
public:
  /// `settings`: the result of `probe_settings_of`.
  health_monitor(instance& owner, config_map settings);

  const config_map& settings() const { return settings_; }
  /// Keeps it from restarting the guest for some minutes.
  void postpone_restart();

private:
  using clock = std::chrono::steady_clock;

  void probe();
  void take_result(const outcome<void>& result);
  bool is_restart_due(const error& failure) const;
  void restart_guest();
  clock::duration time_in_this_health() const { return clock::now() - changed_at_; }

  instance& me_;
  const config_map settings_;
  const std::shared_ptr<void> alive_ = std::make_shared<bool>(); // a probe that still waits for a thread looks at it
  clock::time_point changed_at_ = clock::now(), restart_postponed_until_;
  unsigned failures_ = 0;
  actor_fibers probes_;
};

/// Changes the status in memory. An empty health means that the guest has no probe.
void set_health(instance& me, const std::string& health, const std::string& message = {});

} // namespace troupe
