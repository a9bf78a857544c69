#pragma once

#include "actors/operations/saga.hpp"

namespace troupe {

class instance;

/// For a fiber: runs a step of an operation.
outcome<step_done> run_step(instance& me, const step_act& step);
/// For a fiber: undoes a step, whether it has succeeded, has failed half way, was refused or has never begun.
outcome<void> undo_step(instance& me, const step_undo& step);
/// The operation was cancelled while a step of that kind runs.
void interrupt_step(instance& me, const std::string& operation, const std::string& kind);

} // namespace troupe
