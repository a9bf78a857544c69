#pragma once

#include <caf/fwd.hpp>
#include <memory>
#include <utility>

namespace troupe {

/// Returns an owner that is reset when the actor ends, after the exit functions that are attached later.
std::shared_ptr<void>& owner_until_exit(caf::event_based_actor* self);

/// Constructs `State(self, arguments...)`, and destroys it when the actor ends. The actor's handlers and fibers can
/// therefore refer to it. Blocking work must not, because it can outlast the actor.
template <class State, class... Arguments>
State& make_actor_state(caf::event_based_actor* self, Arguments&&... arguments) {
  auto& owner = owner_until_exit(self);
  const auto state = std::make_shared<State>(self, std::forward<Arguments>(arguments)...);
  owner = state;
  return *state;
}

} // namespace troupe
