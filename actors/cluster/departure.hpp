#pragma once

#include "actors/operations/job_set.hpp"

namespace troupe {

// The step "instance.depart", which sends an instance or a custom volume to another member
// (actors/instances/plans/instance_relocation.hpp). Both functions run in the MOVES actor.

/// A cancellation of the job that the departure belongs to ends its transfer.
void perform_departure(caf::event_based_actor* self, services& with, const step_act& act, job_set& jobs,
                       const step_promise& promise);
void undo_departure(caf::event_based_actor* self, services& with, const step_undo& undo, const undo_promise& promise);

} // namespace troupe
