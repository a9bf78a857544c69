#pragma once

#include "backends/storage/ceph/rbd_mapper.hpp"
#include "backends/storage/managed/part_store.hpp"
#include "backends/storage/managed/storage_worker.hpp"

#include <atomic>

namespace troupe {

/// RADOS objects of the OSD pool. docs/internals/storage.md lists their keys.
inline constexpr const char *catalog_object = "troupe.catalog", *labels_object = "troupe.labels";

/// The calls of one pool to `troupe-ceph`; backends/storage/ceph/helper/ describes the requests. An error starts with
/// `what`. ENOENT is `not_found`, EEXIST `already_exists`, EBUSY `in_use`, a missing OSD pool `wrong_state`, and a
/// refused permission `forbidden`. Thread-safe.
class ceph_calls {
public:
  ceph_calls(pool_place place, const config_map& config);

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
                                 std::chrono::seconds deadline = std::chrono::minutes{5});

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
  outcome<nlohmann::json> call_worker(const char* call, nlohmann::json request, const std::string& what, int lock,
                                      std::chrono::seconds deadline);

  const pool_place place_;
  worker_pool workers_;
  std::atomic<bool> was_interrupted_ = false;
  mutable std::mutex mutex_;
  config_map config_;
};

inline tl::unexpected<error> taken_over() {
  return fail(fault::precondition, "Another cluster member has taken the storage volume over");
}

/// For a removal: what is not found is gone.
outcome<void> unless_missing(const outcome<nlohmann::json>& answer);

} // namespace troupe
