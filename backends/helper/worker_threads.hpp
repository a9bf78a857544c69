#pragma once

#include "messages/error.hpp"

#include <condition_variable>
#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

namespace troupe {

/// How many threads one transfer of data uses: one for each CPU that the process may run on, and at most eight.
size_t data_thread_count();

/// Threads that share the work of one transfer. Jobs begin in the order of their submission. The threads lower their
/// priority until they together weigh as much as one thread, so they take only idle CPU time beyond that.
class worker_threads {
public:
  worker_threads() = default;
  worker_threads(const worker_threads&) = delete;
  /// Waits for the running jobs, and drops the others.
  ~worker_threads();

  /// Returns when each thread has run `prepare`, with the first error. `peers`: how many threads share the weight.
  outcome<void> start(size_t count, size_t peers, const std::function<outcome<void>()>& prepare = nullptr);
  size_t size() const { return threads_.size(); }

  /// Requires a successful `start`. The job must own what it uses, unless that outlives this object.
  template <class Job>
  std::future<std::invoke_result_t<Job&>> submit(Job job) {
    auto task = std::make_shared<std::packaged_task<std::invoke_result_t<Job&>()>>(std::move(job));
    auto result = task->get_future();
    enqueue([task] { (*task)(); });
    return result;
  }

private:
  void enqueue(std::function<void()> job);
  void serve();

  std::mutex lock_;
  std::condition_variable changed_;
  std::deque<std::function<void()>> jobs_;
  bool ending_ = false;
  std::vector<std::thread> threads_;
};

} // namespace troupe
