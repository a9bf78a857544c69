#pragma once

#include "actors/jobs/job_run.hpp"
#include "backends/backup/repository.hpp"

// A tenant can list, read and restore the backups of the project in its request, from the jobs in
// restricted.backups.jobs. All checks pass for an administrator.
namespace troupe {

outcome<void> check_job_offered(const snapshot& records, const header& head, const std::string& job);
bool may_use_backup(const job_run& run, const stored_backup& backup);
/// `not_found` for the backup of another project.
outcome<void> check_own_backup(job_run& run, const std::string& id);
outcome<void> check_restores_into(const job_run& run, const std::string& project);
/// Whether the project may have something new on this cluster member.
outcome<void> check_restores_here(const job_run& run);

/// The errors of restic can name the repository's address and user.
void hide_repository(const job_run& run, error& why);

} // namespace troupe
