#pragma once

#include <chrono>
#include <functional>
#include <memory>

namespace troupe {

/// A function with a stack of its own, which can wait without holding a thread. It runs only in its executor, so it
/// needs no lock for that executor's state. It must not wait in a destructor or a catch block, or with a mutex locked.
class fiber : public std::enable_shared_from_this<fiber> {
public:
  /// Runs `work` after `delay`, always on the same thread. Any thread calls it with a delay of zero.
  using executor = std::function<void(std::chrono::nanoseconds delay, std::function<void()> work)>;

  /// The body begins at the first `resume`. If it throws, the exception leaves the call that has resumed the fiber.
  static std::shared_ptr<fiber> create(executor on, std::function<void()> body);
  /// The same, and schedules the body.
  static std::shared_ptr<fiber> start(executor on, std::function<void()> body);
  /// If the body is waiting, its stack is unwound: destructors run, and nothing else.
  ~fiber();

  /// nullptr outside a fiber.
  static fiber* current();
  /// Suspends this fiber, which must be the current one, until `is_ready`. That is checked after each wake-up.
  void wait_until(const std::function<bool()>& is_ready);
  /// A function that wakes the fiber. Any thread may call it, also after the fiber has ended.
  std::function<void()> waker();
  /// The same for a single call. The function and its copies keep the stack alive until that call.
  std::function<void()> owning_waker();
  /// Sets the returned flag after that time, and wakes the fiber.
  std::shared_ptr<const bool> alarm(std::chrono::nanoseconds delay);

  /// In the executor: runs the fiber now, until its next wait.
  void resume();
  /// In the executor: the fiber is never resumed again. Its stack is unwound when its last owner releases it.
  void abandon();
  bool is_abandoned() const;

private:
  fiber(executor on, std::function<void()> body);
  void switch_to();

  struct data;
  std::unique_ptr<data> data_;
};

} // namespace troupe
