#pragma once

#include "actors/cluster/cluster_job.hpp"

namespace troupe {

// The step "instance.depart", which sends an instance or a custom volume to another member
// (actors/instances/instance_relocation.hpp). Both functions run in the MOVES actor.

/// `job`: the one that the departure belongs to, which can cancel it; may be null.
void perform_departure(caf::event_based_actor* self, services& with, const step_act& act, const job_ptr& job,
                       const step_promise& promise);
void undo_departure(caf::event_based_actor* self, services& with, const step_undo& undo, const undo_promise& promise);

} // namespace troupe
