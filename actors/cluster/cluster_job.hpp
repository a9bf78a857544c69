#pragma once

#include "actors/cluster/member_jobs.hpp"
#include "actors/operations/operations.hpp"

#include <set>

namespace troupe {

using job_then = std::function<void(const outcome<void>&)>;

/// The operation of a move, copy, evacuation, restore or failover while it runs. It belongs to the MOVES actor, where
/// all callbacks run. Nothing here blocks.
struct cluster_job {
  services& with;
  caf::event_based_actor* self;
  std::shared_ptr<const header> head; // has all permissions; its parent is the job's operation
  bool is_cancelled = false;
  std::set<std::pair<member_id, std::string>> cancellable = {}; // operations that a cancellation of the job cancels

  const std::string& id() const { return head->parent; }
  std::shared_ptr<const header> head_in(const std::string& project) const;
  /// Shows it as the progress of the job's operation.
  void tell(const std::string& key, const std::string& text) const;

  void cancel();
  /// Cancels that operation of that member together with the job.
  void add_cancellable(member_id at, const std::string& operation);
};
using job_ptr = std::shared_ptr<cluster_job>;

inline tl::unexpected<error> job_cancelled() { return fail(fault::cancelled, "The operation was cancelled"); }

/// Waits for the end of an operation of that member, also across a restart of its daemon.
void await_at(const job_ptr& job, member_id whom, const std::string& operation, const job_then& then);
/// Has that member begin an operation, and waits for its end.
void run_at(const job_ptr& job, member_id whom, member_request request, const job_then& then, bool cancellable = false);

/// The work of a job for one instance or custom volume.
struct job_task {
  std::string key; // of its record; a failure does not count if the record has been deleted
  std::function<void(const job_then&)> run;
  bool alone = false; // no other such task runs at the same time
};
/// Begins the tasks in order, `width` at a time. One that fails stops no other. The error names all that have failed,
/// after `failure`. A cancelled job begins no more tasks.
void run_tasks(const job_ptr& job, std::vector<job_task> tasks, size_t width, std::string failure, job_then then);

} // namespace troupe
