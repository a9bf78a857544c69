#pragma once

#include "actors/messaging/handlers.hpp"
#include "actors/messaging/letter.hpp"
#include "actors/messaging/promise.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>
#include <chrono>
#include <functional>

namespace troupe {

/// Sends a letter for which nobody waits; nowhere, if there is no such actor.
void send(caf::event_based_actor* self, const caf::actor& to, letter what);
void send(caf::event_based_actor* self, caf::event_based_actor* to, letter what);
/// To itself, after that time.
void send_later(caf::event_based_actor* self, std::chrono::nanoseconds delay, letter what);
/// By which others reach it.
caf::actor handle_of(caf::event_based_actor* self);
/// From outside of all actors.
void post(const caf::actor& to, letter what);

/// An actor's continuation: what a blocking thread or the loop came back with, to be run in the actor's own context.
struct resume {
  static constexpr bool own = true;
  std::function<void()> run;
};

/// Passes the current request on to another actor, which then answers it.
reply hand_over(caf::event_based_actor* self, const caf::actor& to, letter request);

template <class Promise, class T>
void answer(const Promise& promise, const outcome<T>& result) {
  if (!result)
    promise.deliver(result.error());
  else if constexpr (std::is_void_v<T>)
    promise.deliver();
  else
    promise.deliver(*result);
}

} // namespace troupe
