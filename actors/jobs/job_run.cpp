#include "actors/jobs/job_run.hpp"

#include "actors/messaging/ask.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/members.hpp"
#include "actors/resources/hooks.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

std::string job_run::setting(std::string_view key) const {
  return std::string{value_or_default(hooks_of(*job.kind).keys, job.config, key)};
}

std::shared_ptr<const header> job_run::head_in(const std::string& project) const {
  auto out = std::make_shared<header>(*head);
  out->project = project;
  return out;
}

void job_run::show(const std::string& progress) const {
  post(with.find(role::operations), operation_progress{head->parent, "job_progress", progress});
}

outcome<operation_record> job_run::perform(role whom, question<operation_record> request) {
  if (stop.cancelled()) return fail(fault::cancelled, "The operation was cancelled");
  return await(TRY(read_answer<operation_record>(ask_and_wait(with.system, with.find(whom), std::move(request)))));
}

outcome<operation_record> job_run::await(const operation_record& begun) {
  {
    std::lock_guard hold{lock_};
    child_ = id_of(begun);
  }
  if (stop.cancelled()) cancel();
  auto ended = TRY(read_answer<operation_record>(
      ask_and_wait(with.system, with.find(role::operations), await_operation{id_of(begun)})));
  TRY(outcome_of(ended));
  return ended;
}

outcome<void> job_run::commit(const change_plan& plan) const {
  for (;;) {
    auto change = TRY(plan(with.db.read()));
    auto done = read_answer<void>(ask_and_wait(with.system, with.find(role::store), propose{change}));
    if (done || done.error().code != fault::precondition) return done;
  }
}

outcome<void> job_run::change_state(const std::function<void(schema::JobState::Builder)>& change) const {
  return commit([&](const snapshot& records) -> outcome<batch> {
    if (TRY(find_job(records, job.kind->type, job.name)).created_at != job.created_at)
      return fail(fault::not_found, "The job has been deleted");
    auto key = job_state_key(job, own_member(records));
    auto state = changed(stored_job_state(records, job, own_member(records)), change);
    return batch{{job_unchanged(records, job), unchanged(records, table::counters, key)},
                 {put(table::counters, key, state)}};
  });
}

void job_run::note(const std::string& what, const outcome<void>& done) {
  if (!done) failures_.push_back(what + ": " + done.error().message);
}

outcome<void> job_run::result() const {
  constexpr size_t named_max = 10;
  if (stop.cancelled()) return fail(fault::cancelled, "The operation was cancelled");
  if (failures_.empty()) return {};
  auto named = failures_;
  named.resize(std::min(named.size(), named_max));
  if (failures_.size() > named_max) named.push_back("and " + std::to_string(failures_.size() - named_max) + " more");
  return fail(fault::backend_failed, joined(named, "; "));
}

// An operation that has ended refuses, which changes nothing.
void job_run::cancel() {
  stop.cancel();
  std::lock_guard hold{lock_};
  if (!child_.empty()) post(with.find(role::operations), cancel_operation{child_, head});
}

} // namespace troupe
