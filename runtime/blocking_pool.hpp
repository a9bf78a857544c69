#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>

namespace troupe {

/// For keyed_work: the threads of all keys, and the threads and the queue of one key.
struct keyed_limits {
  size_t threads = 64, threads_each = 3, queue_each = 256;
};

/// A bounded pool of threads for calls that may block (drivers, file systems). Threads are made on demand, up to
/// `threads_max`, and leave after being idle for a while. Work beyond `queue_max` is refused. Thread-safe. A throw in
/// the work is logged.
class blocking_pool {
public:
  explicit blocking_pool(size_t threads_max, size_t queue_max = 4096,
                         std::chrono::milliseconds idle_max = std::chrono::seconds{10}, keyed_limits keyed = {});
  blocking_pool(size_t threads_max, keyed_limits keyed)
      : blocking_pool{threads_max, 4096, std::chrono::seconds{10}, keyed} {}
  ~blocking_pool(); // finishes

  /// False: the queue is full or the pool is closing; `work` was not taken.
  [[nodiscard]] bool submit(std::function<void()> work);
  /// Refuses new work, and returns when what was taken is done: what that work uses may end then.
  void finish();
  size_t queued() const;  // taken, not yet begun
  size_t threads() const; // busy or idle

private:
  struct data;
  std::unique_ptr<data> data_;
};

} // namespace troupe
