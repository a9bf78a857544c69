#pragma once

#include "actors/instances/instance_import.hpp"
#include "actors/jobs/job_run.hpp"
#include "actors/jobs/jobs.hpp"
#include "backends/backup/repository.hpp"

namespace troupe {

// The work of backup jobs. All calls block.

// backup_run.cpp

/// Holds a directory for each job, with restic's cache and the digests of disks. Losing it costs only time.
std::string backup_cache_of(const services& with);
restic_repository repository_of(const job_run& run);
/// Stores what the job selects on this member, and applies the retention.
outcome<void> run_backups(job_run& run);

// backup_restore.cpp

/// The index of a stored backup.
struct stored_index {
  std::string id, yaml;
  std::string type, project, pool, idmap;
  uint64_t disk_bytes = 0;
};
outcome<stored_index> read_stored_index(job_run& run, const std::string& id);
/// The request that imports the stored instance as it is.
outcome<import_backup> instance_import_of(const job_run& run, const stored_index& index, const std::string& project);
outcome<void> restore_stored(job_run& run, const std::string& id, const message<schema::StoredBackupPost>& as);
outcome<void> list_stored(job_run& run, const list_stored_backups& request,
                          const std::function<void(list_stored_backups::reply_type)>& reply);
/// The path is the guest's. In a backup of the configuration, it names one of that backup's files. Writes the content
/// after the reply.
outcome<void> send_stored_file(job_run& run, const read_stored_file& request,
                               const std::function<void(stored_file)>& reply);

// backup_verify.cpp

outcome<void> verify_backups(job_run& run);
/// Deletes the instances that an interrupted verification of the job has left.
outcome<void> delete_verifications(job_run& run);

// configuration_backup.cpp

outcome<void> store_configuration(job_run& run);
/// Creates what the backup has and the server lacks. It deletes nothing, and changes only what is still empty.
outcome<void> restore_configuration(job_run& run, const std::string& id);

} // namespace troupe
