#pragma once

#include "actors/instances/instance_import.hpp"
#include "actors/jobs/job_run.hpp"
#include "actors/jobs/jobs.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/volume_records.hpp"
#include "backends/backup/repository.hpp"

namespace troupe {

// The work of backup jobs. It runs on their fibers.

// backup_run.cpp

/// Holds a directory for each job, with restic's cache and the digests of disks. Losing it costs only time.
std::string backup_cache_of(const services& with);
restic_repository repository_of(const job_run& run);
/// Calls `function(repository, arguments..., stop)` of backends/backup on a blocking thread.
template <class Function, class... Argument>
auto in_repository(const job_run& run, Function function, const Argument&... arguments) {
  return run.context.blocking([&] { return function(repository_of(run), arguments..., run.context.stop); });
}
/// A small file of a stored backup.
outcome<std::string> read_stored_text(const job_run& run, const std::string& id, const std::string& path);
/// Whether this member stores the configuration.
bool stores_configuration(const job_run& run);
/// Stores what the job selects on this member, and applies the retention.
outcome<void> run_backups(job_run& run);

// repository_creation.cpp

/// Opens the job's repository, and creates it if no job has used it before.
outcome<void> prepare_repository(job_run& run);

// backup_retention.cpp

/// What distinguishes an instance, a volume or a job's configuration from its namesakes. A rename keeps it.
std::string backup_origin(const spec_record& instance);
std::string backup_origin(const volume_record& volume);
std::string backup_origin(const job_record& job);
/// The same for one of the job's backups. If the backup has no such tag, its index is read once.
outcome<std::string> stored_origin(job_run& run, const stored_backup& backup);
/// Deletes the backups that the keep.* keys do not keep. Only newer backups of the same origin expire a backup.
outcome<void> remove_expired_backups(job_run& run);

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
