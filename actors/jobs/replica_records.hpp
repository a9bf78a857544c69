#pragma once

#include "actors/jobs/job_run.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/volume_records.hpp"

namespace troupe {

// The state of a replica is a hidden field of its record. The keys user.troupe.replica.* only show it, except that
// unsetting the job's key releases the replica. Releases of format 17 and earlier have only those keys, so they count
// until the job's first action has converted them.

inline constexpr const char* replica_origin_key = "user.troupe.replica.origin";
/// Of a source that was deleted, and then restored from a backup.
inline constexpr const char* restored_at_key = "user.troupe.restored_at";
inline constexpr const char* start_protection = "security.protection.start";

/// schema::ReplicaState
struct replica_state {
  std::string origin; // empty for a replica of release 1.0.39
  std::string source_id = {}, source_server = {}, status = {};
  int64_t updated_at = 0, tested_at = 0;
  bool is_source_deleted = false, has_failed_over = false;
};

/// Of an instance or volume of this member. nullopt: the job has not created it, or it was released.
std::optional<replica_state> find_replica(const snapshot& records, const job_record& job, const record_key& of);
/// Also those that have failed over.
std::map<record_key, replica_state> all_replicas(const job_run& run);
/// Replaces the keys that show a replica's state.
void show_replica_state(config_map& config, const std::string& job, const replica_state& state);

using instance_edit = std::function<spec_record(const snapshot&, const spec_record&)>;
/// `edit` changes an instance in the same commit. A dry run stores nothing.
outcome<void> save_replica(const job_run& run, const record_key& of, const replica_state& state,
                           const instance_edit& edit = {});
spec_record with_start_protection(const spec_record& instance, bool is_protected);

/// Gives a state to the replicas of older releases, and to one whose creation a crash has interrupted.
outcome<void> convert_replicas(const job_run& run);
/// Before the creation of a replica, whose state is saved only afterwards.
outcome<void> expect_replica(const job_run& run, const std::string& key);

} // namespace troupe
