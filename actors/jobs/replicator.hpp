#pragma once

#include "actors/instances/instance.hpp"
#include "actors/jobs/replica_guards.hpp"
#include "actors/jobs/replication.hpp"
#include "actors/jobs/replication_source.hpp"

#include <set>

namespace troupe {

inline constexpr std::string_view member_replica_suffix = "-replica"; // names are unique in a cluster

inline to_instance instance_at(const std::string& key) {
  return {key.substr(0, key.find('/')), key.substr(key.find('/') + 1)};
}

/// The name that the replica with this key has on the source.
std::string source_name_of(const job_run& run, const std::string& key);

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

  /// Lists the source's instances, renames the replicas of renamed ones, and marks those of deleted ones. Call it
  /// first.
  outcome<void> follow_source();
  /// With the sources of the replicas in `also`, which the job may have ceased to select.
  std::vector<source_instance> selected(const std::vector<to_instance>& also = {});
  /// Whether the source lacks the instance of that replica.
  bool is_deleted(const std::string& key) const { return deleted_.contains(key); }
  /// Of its replica. In a dry run, that may still have its former name.
  std::string replica_key(const source_instance& of) const;
  /// Empty if the source has no IDs.
  std::string id_on_source(const std::string& url) const;
  /// Tells the source what is replicated, for its backup status. A failure is a warning.
  void report_to_source() const;
  /// Lists as failed each replica whose source has been renamed, and has another replica.
  void note_outdated_replicas() const;
  outcome<void> check_listed_instances() const;
  /// Of all instances of the source, by the keys that their replicas would have.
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
  outcome<void> read_source_ids();
  outcome<void> find_replicas_ahead_of_source();
  /// Whether the source was restored from a copy that is older than this replica.
  bool is_ahead_of_source(const replica_state& replica) const;
  void rename_replicas(config_map wanted);
  /// The header with which a replica is written.
  std::shared_ptr<const header> head_for(const std::string& project, const std::string& url, bool to_trash) const;
  /// Of a refused update of the same instance or volume: whether the request may still replace it.
  outcome<bool> check_overwrite(const source_instance& of, const record_key& here, const std::string& url,
                                outcome<void> verdict, bool is_same) const;
  /// These succeed if the replica may be written. True: its present data has to go to the trash.
  outcome<bool> check_instance(const source_instance& of) const;
  outcome<bool> check_volume(const source_instance& of, const replicated_volume& volume,
                             const nlohmann::json& shown) const;
  /// Checks the instance and all its volumes, so that a refusal leaves them consistent.
  outcome<void> check_replicas(const source_instance& of) const;
  outcome<void> check_settings(const source_instance& of) const;
  outcome<void> pull_all(const source_instance& of, const replica_state& state, const remote_view& from);
  outcome<void> pull_volume(const source_instance& of, const replicated_volume& volume, const remote_view& from);
  outcome<void> pull_instance(const source_instance& of, const replica_state& state, const remote_view& from);
  outcome<void> settle_replica(const source_instance& of, const replica_state& state, const nlohmann::json& settings);
  /// These give a replica's snapshots the expiry that they have on the source, and an instance's also their volumes.
  outcome<void> update_snapshots(const source_instance& of) const;
  outcome<void> update_snapshots(const source_instance& of, const replicated_volume& volume) const;

  job_run& run_;
  replication_source source_;
  std::vector<source_instance> listed_;                       // also those that are not selected
  std::set<std::string> source_names_;                        // of all instances in the selected projects
  std::map<std::string, std::set<std::string>> source_pools_; // by the key of a volume's replica
  config_map source_ids_;                                     // by URL
  config_map former_keys_;                                    // of the replicas that a dry run would rename
  std::set<std::string> deleted_;
  std::set<std::pair<std::string, int64_t>> ahead_of_source_; // a source's ID, and when its replica was updated
  std::set<std::string> pulled_with_writer_;                  // the keys of volumes, in this run
  mutable std::set<record_key> trashed_;                      // by this run; one must not push another out of the trash
};

} // namespace troupe
