#pragma once

#include "actors/instances/plans/instance_import.hpp"
#include "actors/jobs/job_run.hpp"
#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/jobs.hpp"
#include "actors/jobs/retention_rules.hpp"
#include "actors/jobs/tenant_backups.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/volume_import.hpp"
#include "backends/backup/repository.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

// The work of backup jobs. It runs on their fibers.

// repository_access.cpp

/// Holds a directory for each job, with restic's cache and the digests of disks. Losing it costs only time.
std::string backup_cache_of(const services& with);
restic_repository repository_of(const job_run& run);
/// Calls `function(repository, arguments..., stop)` of backends/backup on a blocking thread.
template <class Function, class... Argument>
auto in_repository(const job_run& run, Function function, const Argument&... arguments) {
  auto done = run.context.blocking([&] { return function(repository_of(run), arguments..., run.context.stop); });
  if (!done) hide_repository(run, done.error());
  return done;
}
/// A small file of a stored backup.
outcome<std::string> read_stored_text(const job_run& run, const std::string& id, const std::string& path);
/// Calls `work` again without the repository's reserve if the disk is full.
outcome<void> with_reserve(const job_run& run, const std::function<outcome<void>()>& work);
/// A failure is a warning.
void renew_reserve(job_run& run);
/// Opens the repository, and remembers that the password works.
outcome<void> check_password(const job_run& run);
outcome<void> change_password(job_run& run);

// backup_run.cpp

/// It stores the configuration and prunes the repository. A server without a cluster is the first one too.
bool is_first_online_member(const snapshot& records);
inline bool owns_repository(const job_run& run) { return is_first_online_member(run.with.db.read()); }
bool stores_configuration(const job_run& run);
/// Stores what the job selects on this member, and applies the retention.
outcome<void> run_backups(job_run& run);

// backup_store.cpp

struct store_result {
  outcome<void> done;
  bool is_stored = false, has_failed_hook = false;
  std::string detail = {};
};
/// Stores a volume, or an instance and its volumes from one instant. Returns a result for each.
std::vector<store_result> store_together(job_run& run, const std::vector<record_key>& group);
/// Deletes the digests of the disks that are no longer selected.
outcome<void> keep_digests_of(const job_run& run, const backup_selection& selected);

// repository_creation.cpp

std::string normalized_repository(const job_record& job);
/// Opens the job's repository, and creates it if no job has used it before.
outcome<void> prepare_repository(job_run& run);

// backup_records.cpp

/// Stands for the server or cluster. It is the ID of the project default, which a recovery does not bring back, unless
/// the server has left a cluster.
std::string installation_id(const snapshot& records);
backup_owner owner_of_backups(const job_run& run);
/// What distinguishes an instance, a volume or a job's configuration from its namesakes without an ID. A rename keeps
/// it.
std::string backup_origin(table where, std::string_view record);
std::string backup_origin(const job_record& job);
/// Its ID, or its origin in a cluster that has no IDs yet. Empty: it does not exist.
std::string backup_subject(const snapshot& records, const record_key& of);

using coverage_record = message<schema::BackupCoverage>;
/// Empty unless the job has stored it in its present repository.
coverage_record coverage_of(const snapshot& records, const job_record& job, const std::string& subject);
write put_stored(const job_run& run, const std::string& subject, int64_t stored_at);
outcome<void> record_test(const job_run& run, const std::string& subject);
/// Erases the records of what no longer exists.
outcome<void> forget_coverage_of_deleted(const job_run& run);

/// All backups, oldest first. Those of older releases get their origin and ID where possible.
outcome<std::vector<stored_backup>> identified_backups(job_run& run);
/// The same, and the job's records are corrected to what the repository has.
outcome<std::vector<stored_backup>> reconciled_backups(job_run& run);
/// The job's latest backup of each subject. Another server's counts only if this one has stored none.
std::map<std::string, stored_backup> latest_backups(const job_run& run, const std::vector<stored_backup>& all);

// backup_retention.cpp

/// Deletes the backups that no rule keeps. Their space is freed by the repository's owner, or at once with
/// `must_prune`.
outcome<void> remove_expired_backups(job_run& run, bool must_prune);
outcome<void> prune_backups(job_run& run);
/// A restored server has restarted. This makes `pin_unrecorded_backups` look for that, in this run or a later one.
outcome<void> note_first_run_after_restart(job_run& run);
/// If the server was restored from a copy, pins the latest backups that it had stored after that copy. The retention
/// would replace them with backups of older data.
outcome<void> pin_unrecorded_backups(job_run& run);
outcome<void> delete_stored(job_run& run, const std::string& id);
outcome<void> pin_stored(job_run& run, const std::string& id, bool is_pinned);

// stored_index.cpp

/// The index of a stored backup.
struct stored_index {
  std::string id, yaml;
  nlohmann::json fields;
  std::string type = word("type"), project = word("project"), pool = word("pool");

  std::string word(const char* key) const;
  uint64_t disk_bytes() const;
  std::string origin() const;
  /// The instance's settings with those that its profiles had.
  expansion expanded() const;
  /// The IDs of its custom volumes, by device.
  config_map volume_ids() const;
};
outcome<stored_index> read_stored_index(job_run& run, const std::string& id);
/// The requests that import the stored instance or volume as it is.
outcome<import_backup> instance_import_of(const job_run& run, const stored_index& index, const std::string& project);
outcome<import_volume_backup> volume_import_of(const job_run& run, const stored_index& index,
                                               const std::string& project);
void set_imported_settings(import_backup& request, const std::vector<std::string>& profiles, const config_map& config,
                           const device_map& devices);

// backup_restore.cpp

outcome<void> restore_stored(job_run& run, const std::string& id, const message<schema::StoredBackupPost>& as);

// backup_files.cpp

outcome<void> list_stored_directory(job_run& run, const list_stored_files& request,
                                    const std::function<void(list_stored_files::reply_type)>& reply);
outcome<void> list_stored(job_run& run, const list_stored_backups& request,
                          const std::function<void(list_stored_backups::reply_type)>& reply);
/// The path is the guest's. In a backup of the configuration, it names one of that backup's files. Writes the content
/// after the reply.
outcome<void> send_stored_file(job_run& run, const read_stored_file& request,
                               const std::function<void(stored_file)>& reply);

// backup_verify.cpp

outcome<void> verify_backups(job_run& run);
outcome<void> drill_backups(job_run& run);
/// Deletes the instances that an interrupted verification of the job has left.
outcome<void> delete_verifications(job_run& run);

// configuration_backup.cpp

outcome<void> store_configuration(job_run& run);
/// Creates what the backup has and the server lacks. It deletes nothing, and changes only what is still empty.
outcome<void> restore_configuration(job_run& run, const std::string& id);

/// The instance's record in that backup of the configuration, if it has one.
outcome<std::optional<spec_record>> instance_in_configuration(job_run& run, const std::string& id,
                                                              const std::string& key);

} // namespace troupe
