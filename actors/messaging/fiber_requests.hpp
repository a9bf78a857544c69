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

/// Sends the request without waiting, so that several can run at the same time.
template <class Reply>
awaited<outcome<Reply>> send_request(caf::event_based_actor* self, const caf::actor& whom, question<Reply> request) {
  awaited<outcome<Reply>> reply;
  ask<Reply>(self, whom, std::move(request), reply);
  return reply;
}

/// Returns when the change is on disk, or was refused.
outcome<void> await_commit(caf::event_based_actor* self, const services& with, const batch& change);

/// Sends a request whose failure needs no report, because it is expected or is repaired later. It needs no fiber.
void request_and_ignore(caf::event_based_actor* self, const caf::actor& whom, letter request);

} // namespace troupe
