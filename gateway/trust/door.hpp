#pragma once

#include "actors/messaging/ask.hpp"
#include "actors/messaging/services.hpp"
#include "messages/envelope.hpp"

#include <caf/behavior.hpp>
#include <memory>
#include <string>

namespace troupe {

/// INTERNAL, to a door's actor: a request to be made in its name.
struct door_work {
  std::function<void(caf::event_based_actor* self)> run;
};

/// A DOOR's actor (roles rest_door and bus_door): the gateway's requests to other actors are made in its name. When it
/// fails, those that it waits for are dropped, and the gateway answers them with an error.
caf::behavior door(caf::event_based_actor* self, services& with);

/// Who is at the other end of a unix socket.
principal unix_principal(uint32_t uid);

/// Sends a request to the actor of role `whom`; `then` runs in the door's actor, see actors/messaging/ask.hpp. Any
/// thread.
void ask_untyped(role door, const services& with, role whom, letter request, std::function<void(const response&)> then);

template <class Reply, class Then>
void ask_through(role door, const services& with, role whom, Then then, question<Reply> request) {
  ask_untyped(door, with, whom, std::move(request), into_outcome<Reply>(std::move(then)));
}

/// Runs `work` on a fiber of that API's actor, which it gets as its argument. Any thread.
void run_on_api_fiber(role door, const services& services, std::function<void(caf::event_based_actor* actor)> work);
/// Asks that role for an operation. `then` gets its result, or why it did not begin.
void run_through(role door, const services& with, role whom, letter request,
                 const std::function<void(const outcome<void>&)>& then);

} // namespace troupe
