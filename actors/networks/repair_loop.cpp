#include "actors/networks/repair_loop.hpp"

namespace troupe {
namespace {

using std::chrono::milliseconds;
constexpr milliseconds pace_step{5}, pace_max{500}, calm_after{1000};
constexpr milliseconds first_retry{100}, retry_max{60'000}, warn_after{700};

} // namespace

void repair_loop::request() {
  if (running_) return void(again_ = true);
  auto pause = last_change_ + pace_ - clock::now();
  pause > clock::duration{} ? start_after(pause) : start();
}

void repair_loop::request_soon() {
  if (std::exchange(is_requested_, true)) return;
  send(self_, handle_of(self_), resume{[me = shared_from_this()] {
         me->is_requested_ = false;
         me->request();
       }});
}

void repair_loop::start_after(clock::duration pause) {
  auto due = clock::now() + pause;
  if (due_ && *due_ <= due) return;
  due_ = due;
  send_later(self_, pause, resume{[weak = weak_from_this(), due] {
               if (auto me = weak.lock(); me && me->due_ == due) me->start();
             }});
}

void repair_loop::start() {
  due_.reset();
  if (!run_ || running_) return void(again_ = true);
  running_ = true;
  auto run = run_; // it may call `stop`
  run([me = shared_from_this()](const result& done) {
    me->running_ = false;
    if (!me->run_) return;
    if (done.changed) {
      bool fights = clock::now() - me->last_change_ < calm_after;
      me->pace_ = fights ? std::min<clock::duration>(me->pace_ + pace_step, pace_max) : clock::duration{};
      me->last_change_ = clock::now();
    }
    me->note(done.problem);
    if (std::exchange(me->again_, false)) me->request();
  });
}

void repair_loop::note(const std::string& problem) {
  if (problem.empty()) {
    failing_since_.reset();
    warned_.clear();
    return resolve_warning(with_, about_.warning, about_.project, about_.url);
  }
  if (!failing_since_) failing_since_ = clock::now();
  auto failing_for = clock::now() - *failing_since_;
  if (failing_for >= warn_after && std::exchange(warned_, problem) != problem)
    raise_warning(with_, about_.warning, about_.project, about_.url, problem);
  start_after(std::clamp<clock::duration>(failing_for, first_retry, retry_max));
}

void repair_loop::stop() {
  run_ = nullptr;
  note({});
}

} // namespace troupe
