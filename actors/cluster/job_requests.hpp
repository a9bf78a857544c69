#pragma once

#include "actors/cluster/member_work.hpp"
#include "actors/cluster/move_plans.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/operations/consequences.hpp"

namespace troupe {

// The requests of the MOVES actor, validated and turned into jobs.

/// The actor also takes one as a message, for a job that the gateway has planned.
struct job_request {
  using reply_type = operation_record;
  begin_live operation; // its metadata has what `resume_job` needs
  move_plan plan;       // for a forecast
  job_body run;
  std::vector<saga_step> steps = {}; // these two are for the forecast of a job that moves nothing
  consequences effects = {};
};

/// The steps of a server that founds or joins a cluster.
inline const job_step listen_step{"listen", "Listen on the member's address"}, enter_step{"enter", "Enter the cluster"},
    catch_up_step{"catch-up", "Get the cluster's database, pools and networks"};
outcome<void> catch_up_with_cluster(job_context& job);

outcome<job_request> plan_job(services& with, caf::event_based_actor* self, const move_to_member& request);
outcome<job_request> plan_job(services& with, const copy_to_member& request);
outcome<job_request> plan_job(services& with, const envelope<schema::ClusterMemberStatePost>& request);
outcome<job_request> plan_job(services& with, const heal_member& request);

/// Goes on with a job that a restart has interrupted.
outcome<void> resume_job(job_context& job);

} // namespace troupe
