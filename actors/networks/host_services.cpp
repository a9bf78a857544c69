#include "actors/networks/host_services.hpp"

#include "actors/messaging/fiber_requests.hpp"

namespace troupe {

host_service_keeper::host_service_keeper(caf::event_based_actor* self, services& with, const host_service& service)
    : self_{self}, with_{with}, service_{service}, process_{self, with, service.warning, "", "/1.0"},
      refreshes_{self, [this] { refresh(); }} {}

void host_service_keeper::request_refresh() {
  if (with_.kernel && (refreshes_.is_running() || may_run_ || service_.is_used(with_.db.read()))) refreshes_.request();
}

void host_service_keeper::refresh() {
  constexpr std::chrono::seconds retry_pause{5};
  auto plan = prepare();
  if (!plan) return refreshes_.request_after(retry_pause);
  if (plan->is_ready) apply(std::move(*plan));
}

/// Writes the server's files, and commits what they need.
outcome<host_service::plan> host_service_keeper::prepare() {
  for (;;) {
    auto plan = run_blocking(with_.blocking, [&with = with_, &service = service_] {
      return service.prepare(with, service.dir_in(with.dir));
    });
    if (!plan) raise_warning(with_, service_.warning, "", "/1.0", plan.error().message);
    if (!plan || plan->to_commit.writes.empty()) return plan;
    const auto committed = await_commit(self_, with_, plan->to_commit);
    if (!committed && committed.error().code != fault::precondition) return tl::unexpected{committed.error()};
  }
}

void host_service_keeper::apply(host_service::plan plan) {
  if (const auto* kind = service_.problem_warning)
    plan.problem.empty() ? resolve_warning(with_, *kind, "", "/1.0")
                         : raise_warning(with_, *kind, "", "/1.0", plan.problem);
  plan.spec.note = service_.note_in(with_.dir);
  may_run_ = !plan.spec.command.empty();
  if (!may_run_) {
    resolve_warning(with_, service_.warning, "", "/1.0");
    return process_.end(plan.spec.note);
  }
  process_.serve(std::move(plan.spec));
  if (std::exchange(is_first_, false) || plan.reload) process_.reload();
}

} // namespace troupe
