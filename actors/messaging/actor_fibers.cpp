#include "actors/messaging/actor_fibers.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

// A read view that is held for long keeps the database from reusing its pages.
void run_to_next_wait(const std::function<void()>& work) {
  const auto views = snapshot::open_count();
  work();
  check_invariant(snapshot::open_count() == views, "a fiber holds no read view while it waits");
}

} // namespace

actor_fibers::actor_fibers(caf::event_based_actor* owner, std::shared_ptr<std::atomic<bool>> is_paused) : self{owner} {
  executor_ = [owner, address = owner->address(), is_paused = std::move(is_paused)](std::chrono::nanoseconds delay,
                                                                                    std::function<void()> work) {
    resume next{[is_paused, work = std::move(work)] {
      if (!is_paused || !*is_paused) run_to_next_wait(work);
    }};
    delay.count() > 0 ? send_later(owner, delay, std::move(next))
                      : post(caf::actor_cast<caf::actor>(address), std::move(next));
  };
}

std::shared_ptr<fiber> actor_fibers::add(std::function<void()> body) {
  auto entry = all_.emplace(all_.end());
  *entry = fiber::create(executor_, [this, entry, body = std::move(body)] {
    body();
    if (!fiber::current()->is_abandoned()) all_.erase(entry);
  });
  return *entry;
}

fiber::executor actor_fibers::starter() const {
  return [on = executor_, token = std::weak_ptr{token_}](std::chrono::nanoseconds delay, std::function<void()> body) {
    on(delay, [token, body = std::move(body)] {
      if (auto* group = token.expired() ? nullptr : *token.lock()) group->run(body);
    });
  };
}

void actor_fibers::run(std::function<void()> body) { resume_now(*add(std::move(body))); }

void actor_fibers::start(std::function<void()> body) { add(std::move(body))->waker()(); }

void actor_fibers::start_after(std::chrono::nanoseconds delay, std::function<void()> body) {
  starter()(delay, std::move(body));
}

void actor_fibers::wake_all() {
  ++wakes_;
  for (auto& one : all_) one->waker()();
}

void actor_fibers::abandon() {
  token_ = std::make_shared<actor_fibers*>(this);
  for (auto& one : all_) one->abandon();
  std::exchange(all_, {}).clear();
}

bool finishes_within(caf::event_based_actor* self, std::optional<std::chrono::nanoseconds> timeout,
                     const std::function<void()>& body) {
  completion finished;
  actor_fibers child{self};
  child.run([&] {
    body();
    finished.complete();
  });
  return finished.wait(timeout);
}

void resume_now(fiber& waiting) {
  run_to_next_wait([&] { waiting.resume(); });
}

} // namespace troupe
