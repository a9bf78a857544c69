#pragma once

#include "actors/operations/operations.hpp"

#include <map>

namespace troupe {

/// Commits the starts of live operations. An exec or a console does not wait for this commit, so a reader of the
/// database must wait for it instead. Lives in the operations actor.
class live_starts {
public:
  live_starts(const services& with, caf::event_based_actor* self) : with_{with}, self_{self} {}

  /// Call it before the operation's actor starts, so that the store gets the start before the result.
  void store(const operation_record& record, const std::function<void(const outcome<void>&)>& stored = {});
  /// Calls `then` when the store has committed or refused all earlier starts; at once if none is pending.
  void when_stored(std::function<void()> then);

private:
  const services& with_;
  caf::event_based_actor* self_;
  uint64_t count_ = 0;
  std::map<uint64_t, std::vector<std::function<void()>>> pending_; // by number; who waits for it and all before it
};

} // namespace troupe
