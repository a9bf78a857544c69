#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/commit.hpp"

namespace troupe {

// Requests of a fiber of the actor `self`. The fiber goes on as soon as the actor receives the reply, so it sees that
// reply before any later message of the same sender.

response await_response(caf::event_based_actor* self, const caf::actor& whom, letter request);

template <class Reply>
outcome<Reply> await_reply(caf::event_based_actor* self, const caf::actor& whom, question<Reply> request) {
  return read_answer<Reply>(await_response(self, whom, std::move(request)));
}

/// Returns when the change is on disk, or was refused.
outcome<void> await_commit(caf::event_based_actor* self, const services& with, const batch& change);

} // namespace troupe
