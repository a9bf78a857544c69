#include "actors/operations/job_kinds.hpp"
#include "actors/operations/operation_data.hpp"
#include "actors/operations/operation_record.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

using live_state = schema::Operation::State;
using live_ptr = running_operation::operation_ptr;

// A restart has interrupted such a step, and the resumed job has not repeated it.
operation_record without_running_steps(const operation_record& record, bool has_succeeded) {
  return changed(record, [&](schema::Operation::Builder op) {
    for (auto step : op.getSteps())
      if (step.getState() == schema::Step::State::RUNNING)
        step.setState(has_succeeded ? schema::Step::State::DONE : schema::Step::State::FAILED);
  });
}

void finish_live_operation(const live_ptr& op, const finish_live& last) {
  if (op->now == running_operation::phase::ending) return;
  op->record = with_metadata(op->record, to_map(last->getMetadata()));
  if (find_job_kind(op->record)) op->record = without_running_steps(op->record, last->getSucceeded());
  bool is_cancelled = op->cancel_asked && last.why().code == fault::cancelled;
  auto how = last->getSucceeded() ? live_state::SUCCEEDED : is_cancelled ? live_state::CANCELLED : live_state::FAILED;
  running_operation::end(op, how, {}, last.why());
}

void take_job_steps(const live_ptr& op, const job_steps& now) {
  op->record = changed(op->record, [&](schema::Operation::Builder record) { record.setSteps(now->getSteps()); });
  running_operation::show_now_and_then(op);
}

// The job ends the operation, because it may have succeeded by now.
void ask_job_to_stop(const live_ptr& op, const reply_promise<void>& promise) {
  op->record = with_cancel(op->record, schema::CancelEffect::NO, true);
  batch change{{{table::journal, id_of(op->record), std::string{journal_running}}},
               {put(table::operations, id_of(op->record), op->record)},
               {operation_event(op->record)}};
  commit(op->self, op->with, change, [promise](const outcome<void>& done) { answer(promise, done); });
  send(op->self, op->with.find(find_job_kind(op->record)->runner), step_interrupt{id_of(op->record), {}});
}

answers<void> cancel_live_operation(const live_ptr& op) {
  auto* job = find_job_kind(op->record);
  bool is_job = job && job->cancel_effect != schema::CancelEffect::NO;
  if ((!op->owner && !is_job) || op->now == running_operation::phase::ending || std::exchange(op->cancel_asked, true))
    return error{fault::invalid, "This operation can't be cancelled"};
  op->revoked = promise_of(op->self); // lists read the database, and must not show it as running afterwards
  if (is_job)
    ask_job_to_stop(op, op->revoked);
  else
    running_operation::end(op, live_state::CANCELLED, {}, {fault::cancelled, "The operation was cancelled"});
  return op->revoked;
}

} // namespace

caf::behavior live_operation(caf::event_based_actor* self, services& with, operation_record record, caf::actor owner) {
  auto op = running_operation::make_data(self, with, std::move(record));
  op->owner = std::move(owner);
  op->cancel_asked = state_of(op->record) == live_state::CANCELLING;
  return envelope_handlers([op](const finish_live& last) { finish_live_operation(op, last); },
                           [op](const job_steps& now) { take_job_steps(op, now); },
                           [op](const cancel_operation&) { return cancel_live_operation(op); },
                           [op](const operation_progress& progress) {
                             if (op->cancel_asked) return;
                             if (progress->getKey().size() > 0) op->record = with_progress_text(op->record, progress);
                             running_operation::show_now_and_then(op);
                           },
                           [op](const find_operation&) { return op->record; }, [](const resume& back) { back.run(); });
}

} // namespace troupe
