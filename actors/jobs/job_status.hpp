#pragma once

#include "actors/records/job_records.hpp"
#include "actors/records/members.hpp"
#include "actors/resources/hooks.hpp"

namespace troupe {

/// The members that run the job; 0 stands for a server without a cluster.
std::vector<member_id> members_of_job(const snapshot& records, const job_record& job);
bool runs_here(const snapshot& records, const job_record& job);

/// The first time of the schedule in that key after a time in ns, or after the job's creation. In seconds.
std::optional<int64_t> scheduled_after(const job_record& job, const char* key, int64_t ns);
/// From when on the job is overdue unless it succeeds, in seconds.
std::optional<int64_t> overdue_at(const job_record& job, const job_state& state);
std::optional<int64_t> overdue_at(const job_record& job, int64_t last_success);

/// Of a reader or builder of a job's state.
template <class State>
auto result_of_action(State state, std::string_view action) {
  if (action == "verify") return state.getVerify();
  if (action == "prune") return state.getPrune();
  return action == "drill" ? state.getDrill() : state.getRun();
}

/// As clients see it: with its member's name, its next run, and whether it is overdue.
job_state shown_job_state(const snapshot& records, const job_record& job, member_id member);
std::vector<job_state> shown_job_states(const snapshot& records, const job_record& job);
std::string job_states_json(const snapshot& records, const job_record& job);

/// What both kinds of job have in their hooks.
resource_hooks common_job_hooks();
/// Validates the key `match`, and sets the job's config to `config`.
outcome<void> settle_job_config(resource_change& change, const config_map& config);
/// Removes the byte order mark and line end that a secret has when it was read from a file.
outcome<void> trim_secrets(std::span<const config_key> keys, config_map& config);

} // namespace troupe
