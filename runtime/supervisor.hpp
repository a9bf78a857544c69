#pragma once

#include <caf/actor.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/fwd.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace troupe {

/// Which children restart when one ends: only that one, or also those started after it.
enum class strategy : uint8_t { one_for_one, rest_for_one };

struct actor_spec {
  std::string id;
  /// Runs inside the supervisor, so it must not block. A throw or an empty handle is a failed start.
  std::function<caf::actor(caf::event_based_actor* parent)> start;
};

struct supervisor_spec { // children start top to bottom and stop bottom to top
  std::string name;
  strategy on_failure = strategy::one_for_one;
  size_t restarts_max = 3; // more than this within the period: stop everything, fail towards the parent
  std::chrono::milliseconds restart_period{10000};
  std::vector<actor_spec> children;
  /// Told of every child that failed and was started again (also of its neighbours', if the strategy took them along),
  /// inside the supervisor; `why` is the failed one's reason.
  std::function<void(const std::string& child, const std::string& why)> on_restart = {};
};

/// OTP's supervisor on CAF, with permanent children: one that ends for any reason is restarted, and has a new handle.
/// A child is stopped with exit_reason::user_shutdown, and killed after 5 seconds. If a first start fails, so does the
/// supervisor.
///
/// Message (errors: `from_caf` of runtime/actor_error.hpp):
///   (caf::get_atom, std::string id) -> caf::actor   not_found: no such child; busy: it is not running just now
///
/// `send_exit(supervisor, user_shutdown)` stops the children in order, then the supervisor with that reason. When the
/// restart intensity is passed it does the same and exits with exit_reason::kill, so that its parent counts a failure.
/// Killed itself, it takes its children along at once.
caf::actor spawn_supervisor(caf::actor_system& system, supervisor_spec spec);
caf::actor spawn_supervisor(caf::event_based_actor* parent, supervisor_spec spec); // as a child of another

} // namespace troupe
