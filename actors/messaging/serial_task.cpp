#include "actors/messaging/serial_task.hpp"

namespace troupe {

void serial_task::request() {
  is_requested_ = true;
  if (!is_running()) fibers_.run([this] { run_while_requested(); });
}

void serial_task::request_after(std::chrono::nanoseconds delay) {
  const auto due = std::chrono::steady_clock::now() + delay;
  if (scheduled_at_ && *scheduled_at_ <= due) return;
  scheduled_at_ = due;
  fibers_.start_after(delay, [this, due] {
    if (scheduled_at_ != due) return;
    scheduled_at_.reset();
    is_requested_ = true;
    if (!is_running()) run_while_requested();
  });
}

void serial_task::wait_for_requested() {
  const auto wanted_run = started_runs_ + (is_requested_ ? 1 : 0);
  run_ended_.wait_until([&] { return ended_runs_ >= wanted_run; });
}

void serial_task::run_while_requested() {
  while (std::exchange(is_requested_, false)) {
    ++started_runs_;
    body_();
    ++ended_runs_;
    run_ended_.note_change();
  }
}

} // namespace troupe
