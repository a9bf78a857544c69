#pragma once

#include "actors/messaging/services.hpp"
#include "runtime/awaited.hpp"
#include "runtime/fiber.hpp"

#include <list>

namespace troupe {

/// The fibers of one actor, which has a thread of its own and handles `resume`.
class actor_fibers {
public:
  actor_fibers(caf::event_based_actor* owner, const services& with);

  void start(std::function<void()> body);
  /// Each fiber checks again what it waits for.
  void wake_all();
  /// Counts the calls of `wake_all`.
  uint64_t wakes() const { return wakes_; }
  /// The actor ends. A fiber that waits for blocking work is unwound when that has ended.
  void abandon() { all_.clear(); }

  caf::event_based_actor* const self;

private:
  fiber::executor executor_;
  std::list<std::shared_ptr<fiber>> all_;
  uint64_t wakes_ = 0;
};

/// Outside programs and servers may answer with JSON of another form, whose reader then throws.
template <class Work>
std::invoke_result_t<Work> without_exceptions(Work&& work) try {
  return work();
} catch (const std::exception& problem) {
  return fail(fault::backend_failed, std::string{"An answer could not be read: "} + problem.what());
}

/// For a fiber: runs the work, which returns an outcome, on one of those threads. It may refer to the fiber's stack.
template <class Work>
std::invoke_result_t<Work> run_blocking(blocking_pool& threads, Work&& work) {
  awaited<std::invoke_result_t<Work>> result;
  if (!threads.submit(
          [&work, result, stack = fiber::current()->shared_from_this()] { result(without_exceptions(work)); }))
    return fail(fault::busy, "The server is overloaded; try again");
  return result.get();
}

/// For a fiber.
inline void pause_for(std::chrono::nanoseconds time) { completion{}.wait(time); }

} // namespace troupe
