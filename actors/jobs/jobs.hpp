#pragma once

#include "actors/jobs/job_host.hpp"
#include "backends/download_stream.hpp"
#include "messages/job.capnp.h"

namespace troupe {

// Requests about jobs, to the BACKUPS actor. Each is served by the member that gets it.

struct job_request_head {
  std::shared_ptr<const header> head;
  std::string job;
};

/// Starts an action now. `type`: "backup_job" or "replication_job".
struct start_job_action : job_request_head {
  using reply_type = operation_record;
  std::string type;
  message<schema::JobStatePost> action;
};

struct list_stored_backups : job_request_head {
  using reply_type = std::vector<message<schema::StoredBackup>>;
  static constexpr std::chrono::minutes patience{15};
};

/// Restores or pins the backup; without `as` and `is_pinned`, deletes it.
struct use_stored_backup : job_request_head {
  using reply_type = operation_record;
  std::string id;
  std::optional<message<schema::StoredBackupPost>> as;
  std::optional<bool> is_pinned = {};
};

struct stored_file {
  std::shared_ptr<unique_fd> content; // the reader of a download_stream
  bool is_directory = false;          // then it is a tar archive
};
struct read_stored_file : job_request_head {
  using reply_type = stored_file;
  static constexpr std::chrono::minutes patience{15};
  std::string id, path;
};

struct list_stored_files : job_request_head {
  using reply_type = std::vector<message<schema::StoredFile>>;
  static constexpr std::chrono::minutes patience{15};
  std::string id, path;
};

struct report_replicas {
  using reply_type = void;
  message<schema::ReplicaReport> report;
};

/// The BACKUPS actor: serves these requests, starts the backup and replication jobs that are due on this member, and
/// keeps their warnings. A run that was due while the daemon was down is made up for.
caf::behavior backups_actor(caf::event_based_actor* self, services& with, job_host& host);

} // namespace troupe
