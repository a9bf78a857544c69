#pragma once

#include "cli/base/command.hpp"

namespace troupe {

/// The commands of backup jobs, backups, exports and replication jobs. They replace standard commands of the same name.
std::span<const command> job_commands();

// run_jobs.cpp
outcome<void> run_job_list(const invocation& call);
outcome<void> run_job_run(const invocation& call);
outcome<void> run_job_verify(const invocation& call);
outcome<void> run_job_failover(const invocation& call);
outcome<void> run_job_prune(const invocation& call);
outcome<void> run_job_drill(const invocation& call);
outcome<void> run_job_change_password(const invocation& call);
// run_backups.cpp
outcome<void> run_backup_list(const invocation& call);
outcome<void> run_backup_restore(const invocation& call);
outcome<void> run_backup_pull(const invocation& call);
outcome<void> run_backup_delete(const invocation& call);
outcome<void> run_backup_browse(const invocation& call);
outcome<void> run_backup_pin(const invocation& call);
outcome<void> run_backup_unpin(const invocation& call);
// run_backup_status.cpp
outcome<void> run_backup_status(const invocation& call);
// run_recovery.cpp
outcome<void> run_backup_recover(const invocation& call);
// run_archives.cpp
outcome<void> run_export(const invocation& call);
outcome<void> run_import(const invocation& call);
outcome<void> run_volume_export(const invocation& call);
outcome<void> run_volume_import(const invocation& call);

} // namespace troupe
