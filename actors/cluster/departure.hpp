#pragma once

#include "actors/operations/job.hpp"

namespace troupe {

// The step "instance.depart", which sends an instance or a custom volume to another member
// (actors/instances/plans/instance_relocation.hpp). It runs on fibers of the MOVES actor.

/// The header for the job that runs `depart`. It has all permissions, and is cancelled with the move.
std::shared_ptr<const header> departure_header(const step_act& act);
/// Succeeds only if the instance or volume has left. Its data on this member is then deleted.
outcome<step_done> depart(job_context& job, const step_act& act);
/// Keeps the instance or volume here. Fails with `has_taken_effect` if the target has already committed its arrival.
outcome<void> undo_departure(caf::event_based_actor* self, services& with, const step_undo& undo);

} // namespace troupe
