#include "runtime/fiber_mutex.hpp"

#include "runtime/fiber.hpp"

#include <list>
#include <mutex>

namespace troupe {

/// The first entry holds the mutex, and the others wait. Each entry wakes its fiber.
struct fiber_mutex::queue {
  using entry = std::list<std::function<void()>>::iterator;

  std::mutex lock;
  std::list<std::function<void()>> wakers;

  entry join() {
    std::lock_guard held{lock};
    return wakers.insert(wakers.end(), fiber::current()->waker());
  }

  bool is_first(entry which) {
    std::lock_guard held{lock};
    return which == wakers.begin();
  }

  void leave(entry which) {
    std::unique_lock held{lock};
    const bool was_first = which == wakers.begin();
    wakers.erase(which);
    if (!was_first || wakers.empty()) return;
    const auto wake_next = wakers.front();
    held.unlock();
    wake_next();
  }
};

fiber_mutex::fiber_mutex() : queue_{std::make_shared<queue>()} {}

fiber_mutex::guard fiber_mutex::lock_unless(const bool& is_late) {
  const auto waiting = queue_;
  const auto own = waiting->join();
  guard place{waiting.get(), [waiting, own](void*) { waiting->leave(own); }};
  fiber::current()->wait_until([&] { return waiting->is_first(own) || is_late; });
  return waiting->is_first(own) ? place : nullptr;
}

fiber_mutex::guard fiber_mutex::lock() { return lock_unless(false); }

fiber_mutex::guard fiber_mutex::try_lock_for(std::chrono::nanoseconds timeout) {
  return is_locked() ? lock_unless(*fiber::current()->alarm(timeout)) : lock();
}

bool fiber_mutex::is_locked() const {
  std::lock_guard held{queue_->lock};
  return !queue_->wakers.empty();
}

} // namespace troupe
