#pragma once

#include "actors/operations/operations.hpp"

namespace troupe {

// For actors that have others work for them.

/// The operation's error, unless it has succeeded.
outcome<void> outcome_of(const operation_record& ended);

/// For a fiber of that actor: asks that role for an operation, and returns how it has ended, or why it did not begin.
outcome<void> run_operation(caf::event_based_actor* self, const services& with, role whom,
                            question<operation_record> request);
/// The same for threads that may block.
outcome<void> run_operation_and_wait(const services& with, role whom, question<operation_record> request);

/// For a fiber of that actor: begins the saga, and returns its operation once that is journaled.
outcome<operation_record> begin_operation(caf::event_based_actor* self, const services& with,
                                          const std::shared_ptr<saga>& plan);

/// For a fiber of that actor: runs steps that only go forward, in order and without a journal. After a crash, the
/// caller must find in the database that they are still to be done.
outcome<void> perform_steps(caf::event_based_actor* self, const services& with, const std::vector<saga_step>& steps);

/// The same for one step and a thread that may block. Unlike an operation, it does not wait for other operations of its
/// instance, such as a departure.
outcome<void> perform_step_and_wait(const services& with, const saga_step& step);

/// The reply to a step that adds nothing to the commit.
inline outcome<step_done> as_step_reply(const outcome<void>& result) {
  return result.map([] { return step_done{}; });
}

} // namespace troupe
