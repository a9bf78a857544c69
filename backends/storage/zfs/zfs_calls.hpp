#pragma once

#include "backends/storage/managed/part_store.hpp"
#include "backends/storage/managed/storage_worker.hpp"

#include <atomic>
#include <chrono>
#include <nlohmann/json.hpp>

namespace troupe {

inline constexpr worker_program zfs_program{"troupe-zfs", "ZFS does not answer; see zpool status"};

/// The value of an answer, or its errno as an error that starts with `what`. EBUSY is `in_use`, EEXIST
/// `already_exists`, and EROFS `wrong_state`.
outcome<nlohmann::json> value_of_answer(const nlohmann::json& answer, const std::string& what);

struct zfs_snapshot_facts {
  std::string name;
  uint64_t txg = 0;
  std::vector<std::string> clones;
};

struct zfs_property {
  std::string dataset, name, value; // an empty value removes the property
};

/// Calls of libzfs_core, each in an idle worker. A call that passes its deadline ends its worker. Thread-safe.
class zfs_calls {
public:
  explicit zfs_calls(pool_place place) : place_{std::move(place)} {}

  /// `request`: see main_troupe_zfs.cpp. The change is on the disk when this returns.
  outcome<void> change(const nlohmann::json& request, const std::string& what);
  outcome<nlohmann::json> ask(const nlohmann::json& request, const std::string& what);
  /// `names`: separated by spaces. Those that the dataset lacks are left out.
  outcome<config_map> properties(const std::string& dataset, std::string_view names);
  outcome<bool> exists(const std::string& dataset);
  outcome<uint64_t> number(const std::string& dataset, std::string_view property);
  /// In few transactions. All datasets are in the zpool of `root`.
  outcome<void> set_user_properties(const std::string& root, std::span<const zfs_property> properties);
  /// Oldest first. For a snapshot: only itself.
  outcome<std::vector<zfs_snapshot_facts>> snapshots(const std::string& dataset);
  /// The names and values of those snapshots that have that user property or may be named by a handle, oldest first.
  /// It costs far less for each of the others than `zfs list`.
  outcome<std::vector<std::pair<std::string, std::string>>> labelled_snapshots(const std::string& dataset,
                                                                               const std::string& property);
  /// All datasets below it. With a `suffix` such as "@one": their snapshots of that name.
  outcome<std::vector<std::string>> descendants(const std::string& dataset, const std::string& suffix);
  /// Whether a change has timed out since the last call. It may have been made all the same.
  bool take_timeout() { return has_timed_out_.exchange(false); }
  /// Runs `zfs` or `zpool`, for what the library cannot do.
  outcome<std::string> run(std::vector<std::string> words);

private:
  outcome<nlohmann::json> call(const nlohmann::json& request, const std::string& what, int lock,
                               std::chrono::seconds deadline);

  const pool_place place_;
  std::atomic<bool> has_timed_out_ = false;
  worker_pool workers_{zfs_program};
};

/// "tank" of "tank/lxd/c1@one".
inline std::string zpool_of(std::string_view name) { return std::string{name.substr(0, name.find_first_of("/@"))}; }

} // namespace troupe
