#include "actors/messaging/commit.hpp"
#include "actors/operations/operation_data.hpp"
#include "actors/operations/operation_log.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/saga_owners.hpp"
#include "actors/operations/step_turns.hpp"
#include "actors/operations/tenant_admission.hpp"
#include "actors/operations/undo_remark.hpp"
#include "actors/operations/unstored_results.hpp"
#include "actors/records/event_cause.hpp"
#include "actors/records/records.hpp"
#include "actors/records/visibility.hpp"
#include "messages/try.hpp"
#include "runtime/invariant.hpp"
#include "runtime/test_points.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

using namespace running_operation;
using state = schema::Operation::State;
using effect = schema::CancelEffect;
using step_state = schema::Step::State;

constexpr unsigned tries_max = 6;
constexpr std::chrono::milliseconds first_pause{20}; // doubled with every try

void run_before(operation_ptr op, size_t step);
void run_after(operation_ptr op, size_t step);
void begin_undo(operation_ptr op, size_t steps, error why, state how);

using on_error = std::function<void(error)>;

void put_on_disk(const operation_ptr& op, batch what, std::function<void()> then, on_error otherwise) {
  mark_cause(what, op->record);
  commit(op->self, op->with, what,
         [then, otherwise](const outcome<void>& done) { done ? then() : otherwise(done.error()); });
}

outcome<batch> admitted(const operation_ptr& op) {
  op->claim.reset();
  auto change = TRY(op->admit.judge(op->with.db.read(), op->commit));
  if (op->record.read([&](auto it) { return counts_records(op->head->who, view(it.getKind())); }))
    op->claim = TRY(op->with.shares->claim_records(op->with.db.read(), change.writes));
  return change;
}

bool judge_again(const operation_data& op, const error& why) {
  return op.admit.is_outdated(op.with.db.read(), op.commit, why);
}

caf::actor performer_of(const operation_ptr& op, const saga_step& step) {
  return op->with.find(find_step_kind(step.kind)->performer);
}

void perform(const operation_ptr& op, const saga_step& step, std::function<void(const step_result&)> then,
             on_error otherwise) {
  check_invariant(!op->turn, "the steps of an operation do not overlap");
  auto ended = [op, then, otherwise](const outcome<step_done>& done) {
    op->turn.reset();
    done ? then({decode((*done)->getMore()), to_map((*done)->getMetadata())}) : otherwise(done.error());
  };
  in_turn(op, step, [op, &step, ended] {
    if (op->cancel_asked) return ended(fail(fault::cancelled, "The operation was cancelled"));
    ask<step_done>(op->self, performer_of(op, step), step_act{id_of(op->record), op->head, step, op->input}, ended);
  });
}

void take_back(const operation_ptr& op, const saga_step& step, std::function<void()> then, on_error otherwise) {
  ask<void>(op->self, performer_of(op, step), step_undo{id_of(op->record), step, op->recovered},
            [then, otherwise](const outcome<void>& done) { done ? then() : otherwise(done.error()); });
}

// Where fault tests stop the daemon, or have a step fail. True: what was to be done here fails.
bool fails_at(const operation_ptr& op, moment when, const saga_step* step = nullptr) {
  if (!has_fault_points()) return false;
  auto point = op->record.read([](schema::Operation::Reader record) { return text(record.getKind()); }) + "/";
  if (step) point += step->kind + "/";
  point += moments()[static_cast<size_t>(when)].name;
  return fails_at_point(point);
}

const error fault_on_purpose{fault::backend_failed, "This step failed by fault injection"};

condition journal_says(const operation_ptr& op, std::string_view phase) {
  return {table::journal, id_of(op->record), std::string{phase}};
}

void quit(const operation_ptr& op, bool succeeded) {
  count_end(*op->with.counted, op->record, succeeded);
  send(op->self, op->with.find(role::operations), operation_over{op->record, op->head});
  auto why = op->record.read([](auto record) { return text(record.getErr()); });
  if (auto owner = op->with.owners->take(id_of(op->record))) op->owner = std::move(owner);
  if (op->owner) send(op->self, op->owner, operation_ended{id_of(op->record), succeeded, why});
  op->self->quit();
}

void leave(const operation_ptr& op, bool succeeded) {
  log_end(op->record);
  quit(op, succeeded);
}

// ---- forward

effect cancel_effect(const operation_data& op) {
  if (!op.may_cancel || op.now != phase::before || op.cancel_asked || op.at >= op.before.size()) return effect::NO;
  if (!find_step_kind(op.before[op.at].kind)->interruptible) return effect::AFTER_STEP;
  return op.at == 0 ? effect::NOW : effect::WILL_UNDO;
}

// From here on there is no way back by a cancel; who else may undo this operation is decided by the journal.
void commit_now(operation_ptr op) {
  check_invariant(op->now <= phase::committing && op->at == op->before.size() && !op->cancel_asked,
                  "a saga commits after all its steps, and not after a cancellation");
  op->now = phase::committing;
  op->record = with_cancel(op->record, effect::NO);
  bool over = op->after.empty();
  auto next = over ? in_state(op->record, state::SUCCEEDED) : op->record;
  auto change = admitted(op);
  if (!change) return begin_undo(op, op->before.size(), change.error(), state::ROLLED_BACK);
  change->conditions.push_back(journal_says(op, journal_running));
  add_writes(*change, next, over ? std::string_view{} : journal_committed);
  if (over) change->events.push_back(operation_event(next));
  if (fails_at(op, moment::committing)) return begin_undo(op, op->before.size(), fault_on_purpose, state::ROLLED_BACK);
  put_on_disk(
      op, std::move(*change),
      [op, over, next] { // not earlier: who looks meanwhile must not be told of a success that is not on disk
        op->claim.reset();
        fails_at(op, moment::committed);
        op->record = next;
        over ? leave(op, true) : run_after(op, 0);
      },
      [op](error why) {
        if (judge_again(*op, why)) return commit_now(op);
        begin_undo(op, op->before.size(), std::move(why), state::ROLLED_BACK);
      });
}

void take_result(const operation_ptr& op, const step_result& result) {
  auto& more = result.more;
  op->commit.conditions.insert(op->commit.conditions.end(), more.conditions.begin(), more.conditions.end());
  op->commit.writes.insert(op->commit.writes.end(), more.writes.begin(), more.writes.end());
  op->commit.events.insert(op->commit.events.end(), more.events.begin(), more.events.end());
  op->record = with_metadata(op->record, result.metadata);
}

void run_before(operation_ptr op, size_t step) {
  check_invariant(op->now == phase::before && !op->recovered, "steps before the commit run only in the first attempt");
  op->at = step;
  op->pins.reach(step);
  if (op->cancel_asked)
    return begin_undo(op, step, {fault::cancelled, "The operation was cancelled"}, state::CANCELLED);
  if (step == op->before.size()) return commit_now(op);
  op->record = with_cancel(with_step(op->record, step, step_state::RUNNING), cancel_effect(*op));
  show_now_and_then(op, step > 0); // the first begins right after the event of the beginning
  fails_at(op, moment::begun, &op->before[step]);
  auto failed = [op, step](error why) {
    op->record = with_step(op->record, step, step_state::FAILED, why.message);
    begin_undo(op, step + 1, std::move(why), op->cancel_asked ? state::CANCELLED : state::FAILED);
  };
  perform(
      op, op->before[step],
      [op, step, failed](const step_result& result) {
        if (fails_at(op, moment::acted, &op->before[step])) return failed(fault_on_purpose);
        op->record = with_step(op->record, step, step_state::DONE);
        take_result(op, result);
        run_before(op, step + 1);
      },
      failed);
}

// A performer that failed at its work is there again in a moment, and steps can be repeated: so it is asked again.
// After a number of tries in a row it counts as a failure like any other. True: it will be asked again.
bool ask_again(const operation_ptr& op, const error& why, std::function<void()> again) {
  if (why.code != fault::busy || op->tries_in_a_row == tries_max) return false;
  send_later(op->self, first_pause * (1 << op->tries_in_a_row++), resume{std::move(again)});
  return true;
}

// Committed, but not complete. The journal keeps it: the rest is tried again, see operations.cpp.
void leave_unfinished(const operation_ptr& op, size_t row, error why) {
  for (auto left = row; left < op->before.size() + op->after.size(); ++left)
    op->record = with_step(op->record, left, step_state::LEFT, left == row ? why.message : "");
  end(op, state::UNKNOWN, journal_committed, std::move(why));
}

// The commit stays.
void undo_optional_step(const operation_ptr& op, size_t step, const error& why) {
  take_back(
      op, op->after[step], [op, why] { end(op, state::FAILED, {}, why); },
      [op, step, why](const error& failed) {
        if (ask_again(op, failed, [op, step, why] { undo_optional_step(op, step, why); })) return;
        leave_unfinished(op, op->before.size() + step, failed);
      });
}

void run_after(operation_ptr op, size_t step) {
  check_invariant(op->recovered || op->now != phase::undoing, "a saga that rolls back is not completed");
  op->now = phase::after;
  op->at = step;
  op->pins.reach(op->before.size() + 1 + step);
  if (step == op->after.size()) return end(op, state::SUCCEEDED, {}, {});
  auto row = op->before.size() + step;
  op->record = with_step(op->record, row, step_state::RUNNING);
  show_now_and_then(op, step > 0);
  fails_at(op, moment::begun, &op->after[step]);
  perform(
      op, op->after[step],
      [op, step, row](const step_result& result) {
        fails_at(op, moment::acted, &op->after[step]);
        op->tries_in_a_row = 0;
        op->record = with_step(with_metadata(op->record, result.metadata), row, step_state::DONE);
        auto& more = result.more;
        if (more.writes.empty() && more.events.empty()) return run_after(op, step + 1);
        put_on_disk(
            op, more, [op, step] { run_after(op, step + 1); },
            [op, row](error why) { leave_unfinished(op, row, std::move(why)); });
      },
      [op, step, row](error why) {
        if (ask_again(op, why, [op, step] { run_after(op, step); })) return;
        if (!is_true(get(op->after[step].args, "may_fail"))) return leave_unfinished(op, row, std::move(why));
        op->record = with_step(op->record, row, step_state::FAILED, why.message);
        undo_optional_step(op, step, why);
      });
}

// ---- back

// The failed step is undone too: it may have got half way.
void undo(operation_ptr op, size_t steps, error why, state how) {
  check_invariant(op->now == phase::undoing && how != state::SUCCEEDED, "only a saga that has failed is undone");
  if (steps == 0) {
    bool left = op->something_left;
    return end(op, left ? state::UNKNOWN : how, left ? journal_undoing : std::string_view{}, std::move(why));
  }
  auto& step = op->before[steps - 1];
  take_back(
      op, step,
      [op, steps, why, how] {
        fails_at(op, moment::undone, &op->before[steps - 1]);
        op->tries_in_a_row = 0;
        op->record = with_step(op->record, steps - 1, step_state::UNDONE);
        undo(op, steps - 1, why, how);
      },
      [op, steps, why, how](const error& failed) {
        if (ask_again(op, failed, [op, steps, why, how] { undo(op, steps, why, how); })) return;
        if (failed == has_taken_effect()) {
          op->record = with_step(op->record, steps - 1, step_state::DONE);
          return end(op, state::SUCCEEDED, {}, {});
        }
        if (is_undo_remark(failed)) {
          op->tries_in_a_row = 0;
          op->record = with_step(op->record, steps - 1, step_state::UNDONE);
          return undo(op, steps - 1, {why.code, why.message + ". " + failed.message, why.entity}, how);
        }
        op->something_left = true;
        op->record = with_step(op->record, steps - 1, step_state::LEFT, failed.message);
        undo(op, steps - 1, why, how);
      });
}

// Who wants to undo says so in the journal first. A commit that is still on its way then fails; or it was there first,
// or somebody else is undoing already, and this fails.
void begin_undo(operation_ptr op, size_t steps, error why, state how) {
  check_invariant(op->now <= phase::committing, "a saga begins to roll back once, and not after its commit");
  why = shown_error(op->head->who, std::move(why));
  if (how == state::CANCELLED && op->head->is_revoked && op->head->is_revoked())
    why.message += ": not authorized, as the client is no longer trusted or has lost a permission";
  op->now = phase::undoing;
  op->record = with_cancel(op->record, effect::NO);
  if (steps == 0) return end(op, how, {}, std::move(why));
  batch mark;
  mark.conditions.push_back(journal_says(op, journal_running));
  add_writes(mark, op->record, journal_undoing);
  put_on_disk(
      op, std::move(mark),
      [op, steps, why, how] {
        fails_at(op, moment::undoing);
        undo(op, steps, why, how);
      },
      [op, steps, why, how](const error& refused) {
        if (refused.code == fault::precondition) return op->self->quit(); // another actor has taken this over
        log().error("Operation {}: {}", id_of(op->record), refused.message);
        undo(op, steps, why, how); // a disk that takes nothing must not keep us from cleaning up
      });
}

// ---- requests

void take_progress(const operation_ptr& op, const operation_progress& progress) {
  if (op->now != phase::before && op->now != phase::after) return;
  if (progress->getKey().size() > 0) op->record = with_progress_text(op->record, progress);
  op->record = with_progress(op->record, op->now == phase::before ? op->at : op->before.size() + op->at, progress);
  show_now_and_then(op);
}

answers<void> cancel(const operation_ptr& op) {
  auto how = cancel_effect(*op);
  if (how == effect::NO)
    return error{fault::invalid,
                 op->cancel_asked ? "The operation is already being cancelled" : "This operation can't be cancelled"};
  op->cancel_asked = true;
  op->record = with_cancel(op->record, effect::NO, true);
  auto promise = promise_of(op->self);
  batch change;
  change.conditions.push_back(journal_says(op, journal_running));
  change.writes.push_back(put(table::operations, id_of(op->record), op->record));
  change.events.push_back(operation_event(op->record));
  put_on_disk(
      op, std::move(change), [promise]() mutable { promise.deliver(); },
      [promise](const error& why) mutable { promise.deliver(why); });
  if (stop_waiting(op)) return promise;
  auto& step = op->before[op->at];
  if (how != effect::AFTER_STEP)
    send(op->self, op->with.find(find_step_kind(step.kind)->performer), step_interrupt{id_of(op->record), step});
  else if (auto receive = std::ranges::find(op->before, "instance.receive", &saga_step::kind);
           receive != op->before.end())
    send(op->self, op->with.find(find_step_kind(receive->kind)->performer),
         step_interrupt{id_of(op->record), *receive}); // a VM's memory still arrives
  return promise;
}

handlers saga_handlers(operation_ptr op) {
  return envelope_handlers([op](const operation_progress& progress) { take_progress(op, progress); },
                           [op](const cancel_operation&) { return cancel(op); },
                           [op](const find_operation&) { return op->record; }, [](const resume& back) { back.run(); });
}

// ---- the beginning

// A request's key is claimed in the project that it names, but stored in that of its operation.
void refused(const operation_ptr& op, error why) {
  if (why.code == fault::precondition && !op->head->request_id.empty() &&
      op->with.db.read().get(table::operation_requests, request_key(*op->head)))
    why = reused_request_id();
  op->accepted.deliver(why);
  op->record = in_state(op->record, state::FAILED, &why);
  quit(op, false); // who asked logs it
}

// Nothing to do before the commit: being accepted and being committed are one transaction.
void accept_and_commit(operation_ptr op) {
  bool over = op->after.empty();
  auto change = admitted(op);
  if (!change) return refused(op, change.error());
  change->events.insert(change->events.begin(), operation_event(op->record));
  auto next = over ? in_state(op->record, state::SUCCEEDED) : op->record;
  add_writes(*change, next, over ? std::string_view{} : journal_committed);
  add_index(*change, next, op->head->request_digest);
  if (over) change->events.push_back(operation_event(next));
  put_on_disk(
      op, std::move(*change),
      [op, over, next] {
        op->claim.reset();
        fails_at(op, moment::committed);
        op->accepted.deliver(op->record);
        op->record = next;
        over ? leave(op, true) : run_after(op, 0);
      },
      [op](error why) { judge_again(*op, why) ? accept_and_commit(op) : refused(op, why); });
}

void accept_and_run(operation_ptr op) {
  op->record = with_cancel(op->record, cancel_effect(*op));
  batch change;
  add_writes(change, op->record, journal_running);
  add_index(change, op->record, op->head->request_digest);
  change.events.push_back(operation_event(op->record));
  put_on_disk(
      op, std::move(change),
      [op] {
        fails_at(op, moment::accepted);
        const auto accepted = op->record;
        run_before(op, 0); // first, so that the step runs while the reply is rendered
        op->accepted.deliver(accepted);
      },
      [op](error why) { refused(op, why); });
}

void recover(operation_ptr op, std::string_view phase, bool is_first = true) {
  if (is_first)
    log().info("{} operation {}", phase == journal_committed ? "Completing the" : "Rolling back the",
               id_of(op->record));
  if (phase == journal_committed) return run_after(op, 0);
  bool cancelled = state_of(op->record) == state::CANCELLING;
  error why{fault::cancelled,
            cancelled ? "The operation was cancelled" : "The daemon was restarted; the operation was rolled back"};
  auto how = cancelled ? state::CANCELLED : state::ROLLED_BACK;
  op->record.read([&](schema::Operation::Reader record) { // tried before: the reason stays the first one
    if (record.hasError())
      why = {static_cast<fault>(record.getError().getCode()), text(record.getError().getMessage())};
  });
  if (phase == journal_undoing) return undo(op, op->before.size(), why, how);
  batch mark;
  mark.conditions.push_back(journal_says(op, journal_running));
  mark.writes.push_back({table::journal, id_of(op->record), std::string{journal_undoing}});
  auto look_again = [op, why, how, is_first](const error& refused) {
    auto records = op->with.db.read();
    auto now = records.get(table::journal, id_of(op->record));
    if (auto stored = load<schema::Operation>(records, table::operations, id_of(op->record))) op->record = *stored;
    if (now && *now == journal_committed) return run_after(op, 0);
    if (now && *now == journal_undoing) return undo(op, op->before.size(), why, how); // the failed actor's own mark
    if (!now) return leave(op, state_of(op->record) == state::SUCCEEDED);             // its commit came through
    if (is_first) log().error("Operation {} cannot be rolled back yet: {}", id_of(op->record), refused.message);
    send_later(op->self, failed_commit_pause, resume{[op] { recover(op, journal_running, false); }});
  };
  put_on_disk(
      op, std::move(mark),
      [op, why, how] {
        fails_at(op, moment::undoing);
        undo(op, op->before.size(), why, how);
      },
      look_again);
}

} // namespace

namespace running_operation {

void end(operation_ptr op, state how, std::string_view journal, error why) {
  check_invariant(is_over(how), "an operation ends in a final state");
  check_invariant(journal.empty() == (how != state::UNKNOWN), "only an operation with leftovers stays in the journal");
  op->now = phase::ending;
  op->pins.release();
  auto ended = in_state(op->record, how, how == state::SUCCEEDED ? nullptr : &why);
  auto done = [op, how, ended] {
    fails_at(op, moment::ended);
    op->record = ended;
    leave(op, how == state::SUCCEEDED);
    if (op->revoked.pending()) op->revoked.deliver();
  };
  put_on_disk(op, result_batch(ended, journal), done,
              [op, done, result = result_unstored{ended, std::string{journal}}](const error& disk) {
                log().error("Cannot store the result of operation {} yet: {}", id_of(op->record), disk.message);
                send(op->self, op->with.find(role::operations), result);
                done();
              });
}

} // namespace running_operation

caf::behavior operation(caf::event_based_actor* self, services& with, operation_record record,
                        std::shared_ptr<const saga> what) {
  auto op = std::make_shared<operation_data>(
      operation_data{with, self, std::move(record), what->head, what->before, what->after, what->commit, what->owner,
                     can_be_cancelled(*what), admission{what->admit}, what->input});
  auto begin = envelope_handlers([op, what](const begin_saga&) {
    op->accepted = promise_of(op->self);
    op->pins.take(op->self, op->with, *what, [op](const outcome<void>& pinned) {
      if (!pinned) return refused(op, pinned.error());
      op->before.empty() ? accept_and_commit(op) : accept_and_run(op);
    });
    return op->accepted;
  });
  return std::move(begin).with(saga_handlers(op));
}

caf::behavior operation_recovery(caf::event_based_actor* self, services& with, std::string id) {
  auto records = with.db.read();
  auto record = load<schema::Operation>(records, table::operations, id);
  auto found = records.get(table::journal, id);
  if (!record || !found) {
    self->quit();
    return {};
  }
  auto op = make_data(self, with, *record);
  op->before = steps_of(*record, false);
  op->after = steps_of(*record, true);
  op->now = *found == journal_committed ? phase::after : phase::undoing;
  op->recovered = true;
  for (auto& step : *found == journal_committed ? op->after : op->before)
    if (!find_step_kind(step.kind)) { // written by a newer daemon, which will finish it
      log().error("Operation {} has a step \"{}\" that this daemon does not know; it is left as it is", id, step.kind);
      self->quit();
      return {};
    }
  if (*found == journal_committed) op->pins.force(self, with, *record);
  recover(op, std::string{*found});
  return saga_handlers(op);
}

} // namespace troupe
