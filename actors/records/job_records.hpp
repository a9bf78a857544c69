#pragma once

#include "actors/records/records.hpp"
#include "messages/job.capnp.h"
#include "messages/resource_kinds.hpp"

namespace troupe {

// Backup jobs and replication jobs share their schema. Each cluster member has its own state of a job, in
// table::counters.

struct job_record {
  const resource_kind* kind = nullptr;
  std::string name;
  config_map config;
  int64_t created_at = 0; // ns

  bool is_backup() const { return kind->type == "backup_job"; }
  std::string url() const { return kind->url_for({&name, 1}); }
  std::string entity() const { return kind->event_prefix() + "//" + name; }
};
using job_state = message<schema::JobState>;

/// Config keys with the name of the job that has created the instance. The job looks for it only on its own member.
inline constexpr const char *replica_job_key = "user.troupe.replica.job",
                            *verification_key = "user.troupe.verification";

bool is_job_table(table where);
/// `type`: "backup_job" or "replication_job".
outcome<job_record> find_job(const snapshot& records, std::string_view type, const std::string& name);
std::vector<job_record> all_jobs(const snapshot& records);
/// The guard of a write that must not outlive the job.
condition job_unchanged(const snapshot& records, const job_record& job);
/// Updates the jobs whose key `member` names a cluster member that is renamed.
void rename_member_in_jobs(batch& into, const snapshot& records, const std::string& from, const std::string& to);

/// What the keys of all of the job's states start with.
std::string job_state_prefix(const resource_kind& kind, const std::string& name);
std::string job_state_key(const job_record& job, uint32_t member);
/// As stored; empty if the job has not run on that member.
job_state stored_job_state(const snapshot& records, const job_record& job, uint32_t member);

} // namespace troupe
