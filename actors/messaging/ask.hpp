#pragma once

#include "actors/messaging/services.hpp"

#include <caf/error.hpp>
#include <functional>

namespace troupe {

/// What an actor answered; `why` is set if it failed.
struct response {
  letter what = {};
  caf::error why = {};

  std::optional<error> problem() const;
};

/// Sends a request; `then` gets what came back. Everything that asks goes through here: CAF's own handlers are
/// templates on both callbacks, and each pair of them takes the compiler half a second.
void ask_untyped(caf::event_based_actor* self, const caf::actor& whom, letter request,
                 std::function<void(const response&)> then);

template <class Reply>
outcome<Reply> read_answer(const response& answer) {
  if (auto why = answer.problem()) return tl::unexpected{std::move(*why)};
  if constexpr (std::is_void_v<Reply>)
    return {};
  else if (auto value = answer.what.get<Reply>())
    return *value;
  else
    return fail(fault::internal, "An actor sent a reply of the wrong type");
}

/// What calls `then(outcome<Reply>)` with an answer.
template <class Reply, class Then>
std::function<void(const response&)> into_outcome(Then then) {
  return [then = std::move(then)](const response& answer) mutable { then(read_answer<Reply>(answer)); };
}

/// Sends a request; `then(outcome<Reply>)` runs in the asker's context, in any case unless the asker ends first.
template <class Reply, class Then>
void ask(caf::event_based_actor* self, const caf::actor& whom, question<Reply> request, Then then) {
  ask_untyped(self, whom, std::move(request), into_outcome<Reply>(std::move(then)));
}

/// The same, and what comes back is the answer to who asked us.
void ask_for(const sure_promise& promise, caf::event_based_actor* self, const caf::actor& whom, letter request);
template <class Reply>
void ask_for(const reply_promise<Reply>& promise, caf::event_based_actor* self, const caf::actor& whom,
             std::type_identity_t<question<Reply>> request) {
  ask_for(promise.untyped(), self, whom, std::move(request));
}

/// A request whose answer matters only if it is an error, which is logged.
void tell(caf::event_based_actor* self, const caf::actor& whom, letter request);

/// For a job, or a thread that may block.
response ask_and_wait(caf::actor_system& system, const caf::actor& whom, letter request);

} // namespace troupe
