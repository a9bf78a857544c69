#include "actors/messaging/stall_watch.hpp"

#include "actors/messaging/warnings.hpp"
#include "runtime/memory.hpp"

#include <condition_variable>

namespace troupe {

stall_watch::stall_watch(const services& with)
    : with_{with}, thread_{[this](const std::stop_token& stop) { run(stop); }} {
  resolve_warnings(with_, warnings::actor_stalled, "/1.0/actors/"); // those of an earlier daemon
}

stall_watch::~stall_watch() {
  thread_.request_stop();
  with_.actors->has_requests = true;
  with_.actors->has_requests.notify_one();
}

void stall_watch::check(actor_info::time now) {
  auto late = with_.actors->overdue(now);
  for (auto& [actor, sender] : late)
    if (!warned_.contains(actor))
      raise_warning(with_, warnings::actor_stalled, "", "/1.0/actors/" + actor,
                    "Actor " + actor + " has not answered a request of " + sender + "; see \"troupe actors\"");
  for (auto& [actor, sender] : warned_)
    if (!late.contains(actor)) resolve_warning(with_, warnings::actor_stalled, "", "/1.0/actors/" + actor);
  warned_ = std::move(late);
}

void stall_watch::run(const std::stop_token& stop) {
  std::mutex lock;
  std::unique_lock hold{lock};
  std::condition_variable_any timer;
  auto& busy = with_.actors->has_requests;
  while (!stop.stop_requested()) {
    if (timer.wait_for(hold, stop, std::chrono::seconds{30}, [&] { return stop.stop_requested(); })) return;
    if (!busy.exchange(false)) { // the daemon has become idle
      drop_start_pages();
      if (!stop.stop_requested()) busy.wait(false);
      continue;
    }
    check(std::chrono::steady_clock::now());
    if (!with_.actors->overdue(actor_info::time::max() - std::chrono::seconds{1}).empty()) busy = true;
  }
}

} // namespace troupe
