#pragma once

#include "backends/storage/ceph/rbd_mapper.hpp"
#include "backends/storage/managed/part_store.hpp"
#include "backends/storage/managed/storage_worker.hpp"

#include <atomic>

namespace troupe {

/// RADOS objects of the OSD pool. docs/internals/storage.md lists their keys.
inline constexpr const char *catalog_object = "troupe.catalog", *labels_object = "troupe.labels";

/// For calls that a user or the pool's check waits for.
inline constexpr std::chrono::seconds ceph_check_deadline{15};
/// For changes that do not copy or remove data.
inline constexpr std::chrono::seconds ceph_change_deadline{300};

/// The calls of one pool to `troupe-ceph`; backends/storage/ceph/helper/ describes the requests. An error starts with
/// `what`. ENOENT is `not_found`, EEXIST `already_exists`, EBUSY `in_use`, a missing OSD pool `wrong_state`, and a
/// refused permission `forbidden`. Thread-safe.
class ceph_calls {
public:
  ceph_calls(pool_place place, const config_map& config);
  /// The config that leads to that site.
  static config_map config_for(const ceph_site& site);

  void configure(const config_map& config);
  /// The value of one of `ceph_keys`, or its default.
  std::string setting(std::string_view key) const;
  ceph_site site() const;
  /// This member's name in the catalog.
  std::string holder() const { return setting(holder_key); }

  outcome<nlohmann::json> ask(const char* call, nlohmann::json request, const std::string& what,
                              std::chrono::seconds deadline = std::chrono::minutes{1});
  /// A daemon that starts after a crash waits for the end of this call.
  outcome<nlohmann::json> change(const char* call, nlohmann::json request, const std::string& what,
                                 std::chrono::seconds deadline = ceph_change_deadline);
  /// The worker keeps `lock` during the call, unless it is -1.
  outcome<nlohmann::json> call_worker(const char* call, nlohmann::json request, const std::string& what, int lock,
                                      std::chrono::seconds deadline);

  /// Starts a call that reads or writes `stream`, in a worker of its own. `finish` returns its answer.
  outcome<std::unique_ptr<storage_worker>> start(const char* call, nlohmann::json request, int stream);
  outcome<nlohmann::json> finish(storage_worker& worker, const std::string& what);

  /// A command of the monitors that changes something, and one that only reads.
  outcome<nlohmann::json> command(nlohmann::json words, const std::string& what);
  outcome<nlohmann::json> query(nlohmann::json words, const std::string& what);
  /// One that exists stays. An empty `replicas` is the cluster's default.
  outcome<void> create_osd_pool(const std::string& name, std::string_view groups, const std::string& replicas);
  /// As `ceph df` shows it. A pool whose OSDs are all out has no free space there, as a full one.
  outcome<pool_space> reported_space_of(const std::string& osd_pool);
  /// Fails for a pool that has data and no free space but is not full, so that nothing is deleted to make room.
  outcome<pool_space> space_of(const std::string& osd_pool);

  /// Empty: there is no such key.
  outcome<std::string> value_of(const std::string& key, const char* object = catalog_object);
  outcome<config_map> values_of(const std::vector<std::string>& keys, const char* object = catalog_object);
  outcome<config_map> scan(const std::string& prefix, const char* object = catalog_object);
  /// Sets all keys at once; an empty value erases one. `precondition` unless the keys in `expected` have those values.
  outcome<void> set(const config_map& keys, const config_map& expected = {}, const char* object = catalog_object);

  /// Whether a call has lost its connection since the last time. A change may have been made all the same.
  bool take_interruption() { return was_interrupted_.exchange(false); }
  void disconnect() { workers_.end_idle(); }

private:
  nlohmann::json addressed(const char* call, nlohmann::json request) const;
  outcome<nlohmann::json> value_in(outcome<nlohmann::json> answer, const std::string& what);

  const pool_place place_;
  worker_pool workers_;
  std::atomic<bool> was_interrupted_ = false;
  std::atomic<int64_t> config_stamp_ = 0;
  mutable std::mutex mutex_;
  config_map config_;
};

inline tl::unexpected<error> taken_over() {
  return fail(fault::precondition, "Another cluster member has taken the storage volume over");
}

/// `stats`: those of one pool in the report of `ceph df`.
pool_space parse_pool_space(const nlohmann::json& stats);

/// For a removal: what is not found is gone.
outcome<void> unless_missing(const outcome<nlohmann::json>& answer);

} // namespace troupe
