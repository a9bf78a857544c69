#pragma once

#include "actors/operations/operation_data.hpp"

// The costly steps of a restricted project take turns, which leaves CPUs and the pools' threads to other projects.
namespace troupe::running_operation {

/// Calls `then` when the step may begin. Its turn lasts until `op->turn` is reset.
void in_turn(const operation_ptr& op, const saga_step& step, std::function<void()> then);
/// For a cancellation: calls `then` now. False: no step is waiting.
bool stop_waiting(const operation_ptr& op);

} // namespace troupe::running_operation
