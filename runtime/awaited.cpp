#include "runtime/awaited.hpp"

#include "runtime/fiber.hpp"

namespace troupe {

completion::completion() : wake_{fiber::current() ? fiber::current()->waker() : nullptr} {}

void completion::complete() {
  {
    std::lock_guard held{lock_};
    is_complete_ = true;
  }
  wake_ ? wake_() : completed_.notify_all();
}

bool completion::is_complete() const {
  std::lock_guard held{lock_};
  return is_complete_;
}

bool completion::wait(std::optional<std::chrono::nanoseconds> timeout) {
  if (auto* waiter = fiber::current()) {
    auto is_late = timeout ? waiter->alarm(*timeout) : nullptr;
    waiter->wait_until([&] { return is_complete() || (is_late && *is_late); });
    return is_complete();
  }
  std::unique_lock held{lock_};
  if (timeout) return completed_.wait_for(held, *timeout, [this] { return is_complete_; });
  completed_.wait(held, [this] { return is_complete_; });
  return true;
}

} // namespace troupe
