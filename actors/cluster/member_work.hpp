#pragma once

#include "actors/messaging/member_requests.hpp"
#include "actors/operations/job.hpp"

namespace troupe {

// What the jobs of a cluster have other members do.

/// An older release may give a refusal a less specific code.
bool has_other_release(const snapshot& records, member_id member);

/// The work of a job for one instance or custom volume.
struct resource_task {
  std::string key; // of its record; a failure does not count if the record has been deleted
  std::function<outcome<void>()> run;
  bool alone = false; // no other such task runs at the same time
};
/// As `job_context::for_each`. A task that fails stops no other. The error names all that have failed, after `failure`.
outcome<void> run_tasks(job_context& job, const char* unit, const std::vector<resource_task>& tasks, size_t width,
                        const std::string& failure);

/// An instance, or with `pool` a custom volume or its snapshot.
struct pushed_data {
  std::string project, name, pool = {}, snapshot = {};
  bool live = false, volume_only = false, stop_late = false;
};

/// Has the member `from` send the data into `arrival`, an operation of the member `to` that waits for a push migration,
/// and waits for both. A cancellation of the job cancels the arrival.
outcome<void> push_to_member(job_context& job, member_id from, const pushed_data& what, member_id to,
                             const member_reply& arrival);

/// For a change of all instances, which the caller may ask for: that of one on another member. Does not block; `then`
/// gets the operation's id, on the loop's thread.
void change_state_at(const services& with, member_id owner, const std::string& name,
                     const envelope<schema::ChangeInstanceState>& change,
                     std::function<void(outcome<std::string>)> then);

} // namespace troupe
