#pragma once

#include "actors/messaging/readiness.hpp"

namespace troupe {

/// Counts the users of something, so that a fiber can wait until there are none.
class usage_counter {
public:
  /// Counts as one user until its last copy is destroyed, on any thread.
  using token = std::shared_ptr<void>;

  [[nodiscard]] token add_user() {
    ++state_->users;
    return {state_.get(), [state = state_](void*) {
              if (--state->users == 0) state->unused.note_change();
            }};
  }

  /// For a fiber. False: the time is over.
  bool wait_until_unused(std::optional<std::chrono::nanoseconds> timeout = {}) const {
    return state_->users == 0 || state_->unused.wait_until([this] { return state_->users == 0; }, timeout);
  }

private:
  struct shared_state {
    std::atomic<size_t> users = 0;
    change_signal unused;
  };
  std::shared_ptr<shared_state> state_ = std::make_shared<shared_state>();
};

} // namespace troupe
