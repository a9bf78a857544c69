#pragma once

#include "actors/instances/host/instance_fence.hpp"
#include "actors/messaging/serial_task.hpp"
#include "runtime/child.hpp"
#include "runtime/fiber_mutex.hpp"

namespace troupe {

/// Keeps `troupe-fence` running while this member's fence has a deadline. That process kills the instances on shared
/// pools at the deadline, also if the daemon hangs. Part of the LEASE actor.
class fence_guard {
public:
  fence_guard(caf::event_based_actor* self, services& with, blocking_pool& threads)
      : with_{with}, threads_{threads}, restarts_{self, [this] { static_cast<void>(ensure_running()); }}, callbacks_{
                                                                                                              self} {}

  /// For a fiber: adopts or starts the process, if one is needed. A failure is also retried in the background.
  outcome<void> ensure_running();

private:
  services& with_;
  blocking_pool& threads_;
  std::shared_ptr<child> process_;
  fiber_mutex starting_;
  serial_task restarts_;
  actor_fibers callbacks_;
};

} // namespace troupe
