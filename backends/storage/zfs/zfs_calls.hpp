#pragma once

#include "backends/storage/managed/part_store.hpp"
#include "backends/storage/managed/storage_worker.hpp"
#include "backends/storage/zfs/zfs_names.hpp"

#include <atomic>
#include <chrono>
#include <compare>
#include <nlohmann/json.hpp>

namespace troupe {

inline constexpr worker_program zfs_program{"troupe-zfs", "ZFS does not answer; see zpool status"};

/// The value of an answer, or its errno as an error that starts with `what`. EBUSY is `in_use`, EEXIST
/// `already_exists`, and EROFS `wrong_state`.
outcome<nlohmann::json> value_of_answer(const nlohmann::json& answer, const std::string& what);

/// Identifies a snapshot in its zpool through renames and promotions. A received copy has the GUID of its source, but
/// another transaction. IDs are ordered by age.
struct zfs_snapshot_id {
  uint64_t txg = 0;
  std::string guid;

  auto operator<=>(const zfs_snapshot_id&) const = default; // NOLINT(modernize-use-nullptr): the compiler writes the 0
};

struct zfs_snapshot_facts {
  std::string name;
  zfs_snapshot_id id;
  std::vector<std::string> clones = {};
};

struct zfs_labelled_snapshot {
  std::string name, label;
  uint64_t txg = 0;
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
  /// The value of a user property; empty if it is unset or only inherited. nullopt: the dataset does not exist.
  outcome<std::optional<std::string>> own_property(const std::string& dataset, const std::string& name);
  outcome<bool> exists(const std::string& dataset);
  outcome<uint64_t> number(const std::string& dataset, std::string_view property);
  /// In few transactions. All datasets are in the zpool of `root`.
  outcome<void> set_user_properties(const std::string& root, std::span<const zfs_property> properties);
  /// Oldest first. For a snapshot: only itself.
  outcome<std::vector<zfs_snapshot_facts>> snapshots(const std::string& dataset);
  /// The snapshots that have that user property or may be named by a handle, in no order. It costs far less for each
  /// of the others than `zfs list`.
  outcome<std::vector<zfs_labelled_snapshot>> labelled_snapshots(const std::string& dataset,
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

} // namespace troupe
