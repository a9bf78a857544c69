#pragma once

#include "actors/cluster/cluster_job.hpp"
#include "actors/cluster/move_plans.hpp"
#include "actors/cluster/moves.hpp"

namespace troupe {

// The requests of the MOVES actor, validated and turned into jobs.

struct job_request {
  begin_live operation; // its metadata has what `resume_job` needs
  move_plan plan;       // for a forecast
  std::function<void(const job_ptr&, const job_then&)> run;
};

outcome<job_request> plan_job(services& with, caf::event_based_actor* self, const move_to_member& request);
outcome<job_request> plan_job(services& with, const copy_to_member& request);
outcome<job_request> plan_job(services& with, const envelope<schema::ClusterMemberStatePost>& request);
outcome<job_request> plan_job(services& with, const heal_member& request);

/// Goes on with a job that a restart has interrupted. The operations that it had begun on this member must have ended.
void resume_job(const job_ptr& job, const operation_record& record, const job_then& then);

} // namespace troupe
