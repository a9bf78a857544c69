#pragma once

#include "actors/operations/operations.hpp"

namespace troupe {

// For actors that have others work for them.

/// The operation's error, unless it has succeeded.
outcome<void> outcome_of(const operation_record& ended);

/// Asks that role for an operation; `then` hears how it has ended, or why it did not begin.
void run_operation(caf::event_based_actor* self, const services& with, role whom, question<operation_record> request,
                   std::function<void(outcome<void>)> then);
/// The same for a fiber of that actor.
outcome<void> run_operation_on_fiber(caf::event_based_actor* self, const services& services, role whom,
                                     question<operation_record> request);
/// The same for threads that may block.
outcome<void> run_operation_and_wait(const services& with, role whom, question<operation_record> request);

/// Performs steps that only go forward, one after the other, without a journal: for whoever can tell from the records
/// after a crash that they are still to be done.
void perform_steps(caf::event_based_actor* self, const services& with, std::vector<saga_step> steps,
                   std::function<void(outcome<void>)> then);

} // namespace troupe
