#include "actors/messaging/readiness.hpp"

#include "runtime/fiber.hpp"

#include <utility>

namespace troupe {

std::shared_ptr<readiness> make_readiness() { return std::make_shared<readiness>(); }

uint64_t change_signal::version() const {
  std::lock_guard held{lock_};
  return version_;
}

void change_signal::after_change(uint64_t seen, std::function<void()> then) {
  std::unique_lock held{lock_};
  if (seen == version_) return waiting_.push_back(std::move(then));
  held.unlock();
  then();
}

void change_signal::note_change() {
  std::unique_lock held{lock_};
  ++version_;
  auto due = std::exchange(waiting_, {});
  held.unlock();
  for (auto& then : due) then();
  if (broader_ != nullptr) broader_->note_change();
}

bool change_signal::wait_until(const std::function<bool()>& is_ready, std::optional<std::chrono::nanoseconds> timeout) {
  auto is_late = timeout ? fiber::current()->alarm(*timeout) : std::make_shared<const bool>();
  std::optional<uint64_t> awaited;
  bool holds = false;
  fiber::current()->wait_until([&] {
    auto seen = version();
    holds = is_ready();
    if (!holds && std::exchange(awaited, seen) != seen) after_change(seen, fiber::current()->waker());
    return holds || *is_late;
  });
  return holds;
}

} // namespace troupe
