#include "actors/networks/host_services.hpp"

#include "actors/messaging/commit.hpp"

namespace troupe {

host_service_keeper::host_service_keeper(services& with, caf::event_based_actor* self, const host_service& service)
    : with_{with}, self_{self}, service_{service}, process_{std::make_shared<service_keeper>(
                                                       with, self, service.warning, "", "/1.0")} {}

void host_service_keeper::refresh(std::function<void()> then) {
  if (!with_.kernel || (!running_ && !may_run_ && !service_.is_used(with_.db.read()))) return then();
  waiting_.push_back(std::move(then));
  if (!std::exchange(running_, true)) run();
}

void host_service_keeper::run() {
  std::ranges::move(std::exchange(waiting_, {}), std::back_inserter(served_));
  on_blocking_thread(
      self_, with_, [&with = with_, &service = service_] { return service.prepare(with, service.dir_in(with.dir)); },
      [me = shared_from_this()](const outcome<host_service::plan>& plan) { me->enter(plan); });
}

void host_service_keeper::enter(const outcome<host_service::plan>& plan) {
  static constexpr std::chrono::seconds retry_pause{5};
  auto me = shared_from_this();
  auto retry = [me] {
    send_later(me->self_, retry_pause, resume{[me] { me->refresh([] {}); }});
    me->finish();
  };
  if (!plan) {
    raise_warning(with_, service_.warning, "", "/1.0", plan.error().message);
    return retry();
  }
  if (!plan->to_commit.writes.empty())
    return commit(self_, with_, plan->to_commit, [me, retry](const outcome<void>& done) {
      done || done.error().code == fault::precondition ? me->run() : retry();
    });
  if (!plan->is_ready) return finish();
  if (const auto* kind = service_.problem_warning)
    plan->problem.empty() ? resolve_warning(with_, *kind, "", "/1.0")
                          : raise_warning(with_, *kind, "", "/1.0", plan->problem);
  may_run_ = !plan->spec.command.empty();
  if (!may_run_) {
    resolve_warning(with_, service_.warning, "", "/1.0");
    return process_->end(service_.note_in(with_.dir), [me] { me->finish(); });
  }
  auto spec = plan->spec;
  spec.note = service_.note_in(with_.dir);
  process_->serve(std::move(spec));
  if (std::exchange(is_first_, false) || plan->reload) process_->reload();
  finish();
}

void host_service_keeper::finish() {
  for (auto& then : std::exchange(served_, {})) then();
  running_ = !waiting_.empty();
  if (running_) run();
}

} // namespace troupe
