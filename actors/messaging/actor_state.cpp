#include "actors/messaging/actor_state.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

std::shared_ptr<void>& owner_until_exit(caf::event_based_actor* self) {
  const auto owner = std::make_shared<std::shared_ptr<void>>();
  self->attach_functor([owner] { owner->reset(); });
  return *owner;
}

} // namespace troupe
