#include "actors/messaging/fiber_requests.hpp"

namespace troupe {

response await_response(caf::event_based_actor* self, const caf::actor& whom, letter request) {
  const auto received = std::make_shared<std::optional<response>>();
  ask_untyped(self, whom, std::move(request),
              [received, asker = fiber::current()->weak_from_this()](const response& answer) {
                *received = answer;
                if (const auto alive = asker.lock()) resume_now(*alive);
              });
  fiber::current()->wait_until([&] { return received->has_value(); });
  return std::move(**received);
}

outcome<void> await_commit(caf::event_based_actor* self, const services& with, const batch& change) {
  return await_reply<void>(self, with.find(role::store), propose{change});
}

void request_and_ignore(caf::event_based_actor* self, const caf::actor& whom, letter request) {
  ask_untyped(self, whom, std::move(request), [](const response&) {});
}

} // namespace troupe
