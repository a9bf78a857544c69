#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <shared_mutex>

namespace troupe {

/// Work on blocking threads may outlive what it uses: their pool ends last. Thread-safe.
class work_gate {
public:
  /// Runs the work, unless the gate is closed.
  void pass(const std::function<void()>& work) {
    std::shared_lock inside{lock_};
    if (!closed_) work();
  }
  /// Returns when no work is inside any more.
  void close() {
    closed_ = true;
    std::lock_guard alone{lock_};
  }

private:
  std::shared_mutex lock_;
  std::atomic<bool> closed_ = false;
};

} // namespace troupe
