#pragma once

#include "actors/jobs/job_selection.hpp"
#include "messages/envelope.hpp"
#include "messages/overview.capnp.h"

namespace troupe {

using backup_status_record = message<schema::BackupStatus>;

/// The path by which backups.exclude names a disk: its mount point, or /dev/NAME if it has none.
std::string guest_path_of_disk(const std::string& name, const config_map& disk);
/// "/srv/db (disk data)"
std::string title_of_disk(const std::string& name, const config_map& disk);
/// The host disks that the instance can write to, and that its backups.exclude does not name.
device_map uncovered_host_disks(const expansion& effective);

/// Finds the snapshots, backups and replicas of instances and volumes, from the records alone. The read view must
/// outlive it.
class backup_status_reader {
public:
  /// With a `report_id`, only the replicas of that standby's job count.
  backup_status_reader(const snapshot& records, const principal& who, const std::string& report_id = {});
  /// Whether the server has a backup job, or a standby has reported replicas.
  bool has_protection() const { return !jobs_.empty() || !replicas_.empty(); }
  backup_status_record of(schema::InstanceSpec::Reader instance, const expansion& effective) const;
  backup_status_record of(const volume_record& volume) const;
  /// Of this member's instances and volumes.
  std::vector<backup_status_record> own() const;

private:
  struct reported_replica {
    std::string name;
    int64_t updated_at, tested_at, overdue_at;
  };
  /// Lists what no backup of the instance has, and changes the state "ok" if it can write there.
  void add_gaps(schema::BackupStatus::Builder out, const expansion& effective, bool has_files) const;
  bool is_unprotected_volume(const std::string& project, const config_map& disk) const;
  void add_protection(schema::BackupStatus::Builder out, const record_key& of, int64_t created_at,
                      bool is_exempt) const;

  const snapshot& records_;
  const principal& who_;
  std::vector<std::pair<job_record, std::set<record_key>>> jobs_; // with what each selects
  std::set<std::string> damaged_jobs_, unavailable_jobs_;
  std::multimap<std::string, reported_replica> replicas_; // by the ID of the source
};

/// Of what the caller may view, in one project or with an empty name in all. Blocks.
std::vector<backup_status_record> backup_statuses(const snapshot& records, const principal& who,
                                                  const std::string& project, bool with_volumes,
                                                  const std::string& report_id = {});

/// An empty report is erased.
outcome<batch> plan_replica_report(const message<schema::ReplicaReport>& report);

bool has_replica_reports(const snapshot& records);

} // namespace troupe
