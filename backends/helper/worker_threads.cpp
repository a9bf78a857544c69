#include "backends/helper/worker_threads.hpp"

#include "messages/try.hpp"

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <cmath>
#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

namespace troupe {
namespace {

// Each step of niceness divides a thread's weight by 1.25.
outcome<void> share_weight(size_t peers) {
  auto steps = static_cast<int>(std::lround(std::log(static_cast<double>(peers)) / std::log(1.25)));
  auto self = static_cast<id_t>(gettid());
  if (setpriority(PRIO_PROCESS, self, getpriority(PRIO_PROCESS, self) + steps) == 0) return {};
  return fail_errno(errno, "Cannot lower the priority of a thread");
}

} // namespace

size_t data_thread_count() {
  constexpr int most = 8;
  cpu_set_t allowed;
  if (sched_getaffinity(0, sizeof allowed, &allowed) != 0) return most; // more CPUs than the set has bits
  return static_cast<size_t>(std::clamp(CPU_COUNT(&allowed), 1, most));
}

worker_threads::~worker_threads() {
  {
    std::lock_guard guard{lock_};
    ending_ = true;
  }
  changed_.notify_all();
  for (auto& each : threads_) each.join();
}

outcome<void> worker_threads::start(size_t count, size_t peers, const std::function<outcome<void>()>& prepare) {
  while (threads_.size() < count) {
    std::packaged_task<outcome<void>()> begin{
        [&] { return share_weight(peers).and_then([&] { return prepare ? prepare() : outcome<void>{}; }); }};
    auto begun = begin.get_future();
    try {
      threads_.emplace_back([this, begin = std::move(begin)]() mutable {
        begin();
        serve();
      });
    } catch (const std::system_error& problem) {
      return fail_errno(problem.code().value(), "Cannot start a thread");
    }
    TRY(begun.get());
  }
  return {};
}

void worker_threads::enqueue(std::function<void()> job) {
  assert(!threads_.empty());
  {
    std::lock_guard guard{lock_};
    jobs_.push_back(std::move(job));
  }
  changed_.notify_one();
}

void worker_threads::serve() {
  for (;;) {
    std::unique_lock guard{lock_};
    changed_.wait(guard, [this] { return ending_ || !jobs_.empty(); });
    if (ending_) return;
    auto job = std::move(jobs_.front());
    jobs_.pop_front();
    guard.unlock();
    job();
  }
}

} // namespace troupe
