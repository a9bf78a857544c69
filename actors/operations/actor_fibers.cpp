#include "actors/operations/actor_fibers.hpp"

#include "runtime/invariant.hpp"

namespace troupe {

actor_fibers::actor_fibers(caf::event_based_actor* owner, const services& with) : self{owner} {
  executor_ = [owner, address = owner->address(), is_stopping = with.is_stopping](std::chrono::nanoseconds delay,
                                                                                  std::function<void()> work) {
    resume next{[is_stopping, work = std::move(work)] {
      if (*is_stopping) return;
      auto views = snapshot::open_count();
      work();
      check_invariant(snapshot::open_count() == views, "a job holds no read view while it waits");
    }};
    delay.count() > 0 ? send_later(owner, delay, next) : post(caf::actor_cast<caf::actor>(address), next);
  };
}

void actor_fibers::start(std::function<void()> body) {
  auto entry = all_.emplace(all_.end());
  *entry = fiber::start(executor_, [this, entry, body = std::move(body)] {
    body();
    all_.erase(entry);
  });
}

void actor_fibers::wake_all() {
  ++wakes_;
  for (auto& one : all_) one->waker()();
}

} // namespace troupe
