#include "actors/messaging/readiness.hpp"

#include "runtime/awaited.hpp"

#include <utility>

namespace troupe {

std::shared_ptr<readiness> make_readiness() { return std::make_shared<readiness>(); }

uint64_t readiness::version() const {
  std::lock_guard held{lock_};
  return version_;
}

void readiness::after_change(uint64_t seen, std::function<void()> then) {
  std::unique_lock held{lock_};
  if (seen == version_) return waiting_.push_back(std::move(then));
  held.unlock();
  then();
}

void readiness::note_change() {
  std::unique_lock held{lock_};
  ++version_;
  auto due = std::exchange(waiting_, {});
  held.unlock();
  for (auto& then : due) then();
}

void when_ready(caf::event_based_actor* self, const services& with, const std::function<bool()>& is_ready,
                const std::function<void()>& then) {
  auto seen = with.ready->version();
  if (is_ready()) return then();
  resume again{[self, &with, is_ready, then] { when_ready(self, with, is_ready, then); }};
  with.ready->after_change(seen, [back = handle_of(self), again] { post(back, again); });
}

void wait_until_ready(const services& with, const std::function<bool()>& is_ready) {
  for (auto seen = with.ready->version(); !is_ready(); seen = with.ready->version()) {
    auto changed = std::make_shared<completion>();
    with.ready->after_change(seen, [changed] { changed->complete(); });
    changed->wait();
  }
}

} // namespace troupe
