#pragma once

#include "actors/jobs/job_run.hpp"

namespace troupe {

// A server that has left its cluster must leave the cluster's repositories alone.

/// Whether this server may start jobs by itself: it has a quorum, and its jobs are known to be its own.
bool may_schedule_jobs(const services& with);
/// Fails unless this server is a current member, or in no cluster. After a success its records are up to date.
outcome<void> confirm_membership(const job_run& run);

/// Whether an older release has removed this server from a cluster, and `pause_inherited_jobs` has not run yet.
bool may_have_inherited_jobs(const snapshot& records);
/// Pauses the jobs that this server has kept from its former cluster, and raises a warning for each.
outcome<void> pause_inherited_jobs(job_context& context);

/// Notes that the job gets a password that no removed member knows.
write put_fresh_password(const snapshot& records, const resource_kind& kind, const std::string& job);
/// Raises the warnings about passwords that removed members know, and resolves those that are over, also of
/// `pause_inherited_jobs`. `warned` has the URLs of the jobs that earlier calls have warned of.
void review_former_members(const services& with, const snapshot& records, std::set<std::string>& warned);

} // namespace troupe
