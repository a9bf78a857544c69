#pragma once

#include "actors/archives/repository_step.hpp"

namespace troupe {

// The step "backup.hook" runs a command in a guest. A marker file says that the hook "after" is due, so that it also
// runs after a failure or a crash. Both calls block.

/// A failure of the hook "after" does not fail the step, because the snapshot is good.
outcome<step_done> run_backup_hook(const services& with, const step_act& act, const progress_sink& progress,
                                   const cancel_token& stop);
void undo_backup_hook(const services& with, const step_undo& undo);

} // namespace troupe
