#include "actors/messaging/mail.hpp"

#include "messages/far_time.hpp"

#include <caf/event_based_actor.hpp>
#include <caf/send.hpp>

namespace troupe {

void send(caf::event_based_actor* self, const caf::actor& to, letter what) { self->send(to, std::move(what)); }

void send(caf::event_based_actor* self, caf::event_based_actor* to, letter what) { self->send(to, std::move(what)); }

void send_later(caf::event_based_actor* self, std::chrono::nanoseconds delay, letter what) {
  self->delayed_send(self, std::min<std::chrono::nanoseconds>(delay, longest_wait), std::move(what));
}

caf::actor handle_of(caf::event_based_actor* self) { return caf::actor_cast<caf::actor>(self); }

void post(const caf::actor& to, letter what) { caf::anon_send(to, std::move(what)); }

reply hand_over(caf::event_based_actor* self, const caf::actor& to, letter request) {
  self->delegate(to, std::move(request));
  reply out;
  out.when = reply::later;
  return out;
}

} // namespace troupe
