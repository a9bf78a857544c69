#pragma once

#include <chrono>
#include <memory>

namespace troupe {

/// Lets the fibers of one executor take turns at work that waits, in the order of their calls. It is not recursive.
class fiber_mutex {
public:
  /// Holds the mutex until its last copy is destroyed. That may happen on any thread, and after the mutex has ended.
  using guard = std::shared_ptr<void>;

  fiber_mutex();

  [[nodiscard]] guard lock();
  /// Null: the time is over.
  [[nodiscard]] guard try_lock_for(std::chrono::nanoseconds timeout);
  bool is_locked() const;

private:
  guard lock_unless(const bool& is_late);

  struct queue;
  std::shared_ptr<queue> queue_;
};

} // namespace troupe
