#pragma once

#include "actors/messaging/letter.hpp"
#include "messages/error.hpp"

#include <caf/fwd.hpp>
#include <cstdint>
#include <memory>
#include <utility>

namespace troupe {

/// A response promise that is answered in any case. CAF never answers a request whose promise was dropped: who asked an
/// actor that failed at its work would wait for ever. Here, when the last copy goes unanswered, the asker gets the
/// error of a request to an actor that has ended. Copies share one promise; deliver in the actor's context, drop
/// anywhere.
class sure_promise {
public:
  sure_promise() = default; // of nothing

  void deliver(letter what = {}) const;
  void deliver(const error& why) const;
  void deliver(const caf::error& why) const; // as another actor has answered it
  /// The turn of a step (step_turns.hpp); let go with the answer.
  void hold(std::shared_ptr<void> turn) const;
  bool pending() const;

private:
  friend sure_promise promise_of(caf::event_based_actor* self);
  struct shared;
  std::shared_ptr<shared> state_;
};

sure_promise promise_of(caf::event_based_actor* self);

/// A sure_promise that can be answered only with a T or an error.
template <class T>
class reply_promise {
public:
  reply_promise() = default;
  reply_promise(sure_promise untyped) : promise_{std::move(untyped)} {}

  template <std::same_as<T> Same = T>
  void deliver(const std::type_identity_t<Same>& value) const requires(!std::is_void_v<T>) {
    promise_.deliver(letter{value});
  }
  void deliver() const requires std::is_void_v<T> { promise_.deliver(); }
  void deliver(const error& why) const { promise_.deliver(why); }
  bool pending() const { return promise_.pending(); }
  /// For passing on the reply to a request of the same reply type.
  const sure_promise& untyped() const { return promise_; }

private:
  sure_promise promise_;
};

/// What a handler gives back: an answer, why there is none, or that it comes later.
struct reply {
  letter what = {};
  error why = {};
  enum : uint8_t { now, failed, later } when = now;

  reply() = default;
  reply(letter answer) : what{std::move(answer)} {}
  reply(error reason) : why{std::move(reason)}, when{failed} {}
  reply(const sure_promise&) : when{later} {}
};

/// The same, and an answer says a T.
template <class T>
struct answers : reply {
  answers(reply given) : reply{std::move(given)} {}
  answers(T value) : reply{letter{std::move(value)}} {}
  answers(error reason) : reply{std::move(reason)} {}
  answers(tl::unexpected<error> reason) : reply{std::move(reason.value())} {}
  answers(const sure_promise& promise) : reply{promise} {}
  answers(const reply_promise<T>& promise) : reply{promise.untyped()} {}
};
template <>
struct answers<void> : reply {
  answers() = default;
  answers(reply given) : reply{std::move(given)} {}
  answers(error reason) : reply{std::move(reason)} {}
  answers(tl::unexpected<error> reason) : reply{std::move(reason.value())} {}
  answers(const sure_promise& promise) : reply{promise} {}
  answers(const reply_promise<void>& promise) : reply{promise.untyped()} {}
};

} // namespace troupe
