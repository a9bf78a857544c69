#pragma once

#include "actors/jobs/job_run.hpp"

namespace troupe {

// What jobs have found to be wrong with a repository. It is replicated, holds for all jobs with that repository, and
// outlives them. It stays until the opposite is proved.

/// Whether no backup in the job's repository can be trusted: a new one may refer to the damaged data too.
bool has_damaged_repository(const snapshot& records, const job_record& job);
/// Whether the repository could not be opened, and has not been compared with the records since.
bool has_unavailable_repository(const snapshot& records, const job_record& job);

/// Stores the findings of a run that has ended.
outcome<void> record_findings(const job_run& run);

/// The stored damage as it is now. Take it before a check that reads all data, and pass it to `clear_damage` if that
/// check succeeds. Damage that was found meanwhile then stays.
condition present_damage(const job_run& run);
outcome<void> clear_damage(const job_run& run, const condition& repaired);
/// Requires that the job's records have just been corrected to what the repository has.
outcome<void> clear_unavailability(const job_run& run);

} // namespace troupe
