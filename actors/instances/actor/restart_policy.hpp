#pragma once

#include "actors/messaging/actor_fibers.hpp"

#include <deque>

namespace troupe {

class instance;

/// Decides when an instance that has exited or is unhealthy starts again.
class restart_policy {
public:
  restart_policy(instance& owner, caf::event_based_actor* actor) : me_{owner}, restart_{actor} {}

  /// Applies boot.autorestart to an instance that has exited by itself. The caller commits the status.
  void restart_if_configured();
  /// Whether the instance is in the pause before a restart.
  bool is_pending() const { return is_pending_; }
  /// The instance starts, for whichever reason.
  void note_start();
  void note_successful_start() { failed_starts_.reset(); }
  /// Tries again later, if the start was an automatic restart. The caller commits the status.
  void note_failed_start();
  /// Somebody stops the instance. The caller commits the status.
  void cancel();

  /// How long a guest must have been unhealthy before it is restarted. It grows with each such restart.
  std::chrono::seconds health_restart_delay() const;
  void note_health_restart() { ++health_restarts_; }
  void note_stable_health() { health_restarts_ = 0; }

private:
  void restart_system();
  void restart_application(std::optional<unsigned> retries_max);
  void start_again_after(std::chrono::nanoseconds pause);
  void start_again();
  void give_up();
  void warn_of_giving_up() const;

  instance& me_;
  actor_fibers restart_;
  bool is_pending_ = false;
  std::deque<std::chrono::steady_clock::time_point> recent_restarts_; // of a system, within the last minute
  unsigned quick_exits_ = 0;                                          // of an application, in a row
  std::optional<unsigned> failed_starts_; // in a row; nullopt: no automatic restart is under way
  unsigned health_restarts_ = 0;
};

} // namespace troupe
