#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

namespace troupe {

/// An event that happens once, on any thread. The code that has constructed it can wait for it: a fiber is suspended,
/// and anything else blocks its thread.
class completion {
public:
  completion();
  void complete();
  bool is_complete() const;
  /// False: the time is over.
  bool wait(std::optional<std::chrono::nanoseconds> timeout = std::nullopt);

private:
  const std::function<void()> wake_; // of the fiber
  mutable std::mutex lock_;
  std::condition_variable completed_;
  bool is_complete_ = false;
};

/// The result of an asynchronous call. Pass a copy as its callback, which is called at most once, and then `get` it.
template <class T>
class awaited {
public:
  void operator()(T value) const {
    state_->value.emplace(std::move(value));
    state_->done.complete();
  }
  bool is_ready() const { return state_->done.is_complete(); }
  /// Waits as `completion` does.
  T get() const {
    state_->done.wait();
    return std::move(*state_->value);
  }

private:
  struct state {
    completion done;
    std::optional<T> value;
  };
  std::shared_ptr<state> state_ = std::make_shared<state>();
};

} // namespace troupe
