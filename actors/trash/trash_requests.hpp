#pragma once

#include "actors/operations/job.hpp"
#include "actors/storage/trash_plans.hpp"

namespace troupe {

/// Begins the operations on entries. No two may work on one entry: a deletion would miss the volume that a restore has
/// renamed.
class trash_requests {
public:
  outcome<operation_record> restore(job_context& job, const restore_from_trash& request);
  /// In the name of the job's caller.
  outcome<operation_record> remove(job_context& job, const std::string& id, const std::string& reason);

  /// Whether an operation creates, restores or deletes it, or has left that unfinished.
  bool is_busy(const snapshot& records, const trash_record& entry) const;

private:
  outcome<operation_record> begin(job_context& job, const trash_record& entry, role whom, letter request);

  std::set<std::string> beginning_; // their operations are not in the journal yet
};

} // namespace troupe
