#pragma once

#include "actors/instances/instance.hpp"
#include "actors/jobs/replica_guards.hpp"
#include "actors/jobs/replication.hpp"
#include "actors/jobs/replication_source.hpp"

#include <set>

namespace troupe {

inline constexpr const char* replica_status_key = "user.troupe.replica.status";
inline constexpr const char* failed_over_key = "user.troupe.failover.job"; // holds the job's name
inline constexpr std::string_view member_replica_suffix = "-replica";      // names are unique in a cluster

outcome<void> set_replica_config(job_run& run, const spec_record& replica, const config_map& config);
/// An empty value unsets the key.
outcome<void> set_replica_volume_key(const job_run& run, const volume_place& where, const char* key,
                                     const std::string& value);

/// An instance as the source shows it.
struct source_instance {
  nlohmann::json shown;
  std::string project = shown.value("project", "default"), name = shown.value("name", "");

  std::string url(const std::string& below = "") const;
  bool runs() const { return shown.value("status", "") != "Stopped"; }
  device_map expanded_devices() const { return shown.value("expanded_devices", device_map{}); }
};

/// A custom volume that is attached to an instance of the source.
struct replicated_volume {
  std::string source_pool, url;
  volume_place replica;
  bool is_writable;

  std::string key() const { return source_pool + ' ' + replica.key(); }
};

/// Copies the instances of a job's source to this server, for a run or a failover.
class replicator {
public:
  replicator(job_run& run, replication_source source) : run_{run}, source_{std::move(source)} {}

  /// With the sources of the replicas in `also`, which the job may have ceased to select.
  outcome<std::vector<source_instance>> selected(const std::vector<to_instance>& also = {});
  /// Requires a call of `selected`.
  outcome<void> check_listed_instances() const;
  /// Of all instances that `selected` has seen, by the keys that their replicas would have.
  config_map origins() const;
  /// Refuses to fail these over while an instance that stays on the source uses one of their volumes.
  outcome<void> check_no_other_users(const std::vector<to_instance>& replicas) const;
  std::string replica_name(const source_instance& of) const;
  /// `status`: that decides whether a failover starts the replica.
  outcome<void> replicate(const source_instance& of, const std::string& status);
  /// Stops the instance for good, and replicates it. Returns whether the source now refuses to start it.
  outcome<bool> hand_over(const source_instance& of);
  /// Undoes `hand_over`.
  outcome<void> hand_back(const source_instance& of);
  outcome<void> address(const source_instance& of);

private:
  bool has_replica_in(const std::vector<to_instance>& replicas, const source_instance& of) const;
  outcome<void> stop_source(const source_instance& of);
  outcome<replication_peers*> peers() const;
  /// False: the source lacks that key, as LXD 5.0 does, and only does not start the instance by itself.
  outcome<bool> protect_from_start(const source_instance& of);
  /// It is on this member, or on a pool from which any member can take it over.
  bool is_covered_by_cluster(const source_instance& of) const;
  nlohmann::json settings_of(const source_instance& of) const;
  std::vector<replicated_volume> volumes_of(const source_instance& of) const;
  outcome<void> check_instance(const source_instance& of) const;
  /// Returns the volume as the source shows it, if its replica may be written.
  outcome<nlohmann::json> checked_volume(const replicated_volume& volume) const;
  /// Checks the instance and all its volumes, so that a refusal leaves them consistent.
  outcome<void> check_replicas(const source_instance& of) const;
  outcome<void> pull_volume(const std::string& project, const replicated_volume& volume);

  job_run& run_;
  replication_source source_;
  std::vector<source_instance> listed_;                       // also those that are not selected
  std::set<std::string> source_names_;                        // of all instances in the selected projects
  std::map<std::string, std::set<std::string>> source_pools_; // by the key of a volume's replica
};

} // namespace troupe
