#include "actors/operations/operation_data.hpp"

#include "actors/operations/operation_record.hpp"

namespace troupe::running_operation {

operation_ptr make_data(caf::event_based_actor* self, services& with, operation_record record) {
  return std::make_shared<operation_data>(
      operation_data{with, self, std::move(record), std::make_shared<header>(), {}, {}, {}, {}});
}

void show_now_and_then(const operation_ptr& op, bool soon) {
  auto tell = [op = op.get()] {
    // The end or the commit is on its way to the disk: what is written after it must not be older.
    if (op->now != phase::before && op->now != phase::after) return;
    auto shown = with_summed_progress(op->record, op->with.db.read(), &op->settled);
    // This actor can outlive a failed OPERATIONS actor for a moment, and its successor may have ended the operation.
    std::string in_journal{op->now == phase::before ? journal_running : journal_committed};
    batch seen{{{table::journal, id_of(shown), in_journal}},
               {put(table::operations, id_of(shown), shown)},
               {operation_event(shown)}};
    commit(op->self, op->with, seen, [](const outcome<void>& done) {
      if (!done && done.error().code != fault::precondition)
        log().error("Cannot store the progress of an operation: {}", done.error().message);
    });
  };
  soon ? op->pace.tell_soon(op->self, tell) : op->pace.tell_later(op->self, tell);
}

} // namespace troupe::running_operation
