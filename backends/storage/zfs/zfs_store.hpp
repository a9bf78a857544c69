#pragma once

#include "backends/storage/zfs/zfs_calls.hpp"

#include <atomic>
#include <set>
#include <shared_mutex>

namespace troupe {

// Snapshots inherit the user properties of their dataset, so they have one of their own. Those that are taken together
// have the same value, the handle without the suffix of a disk.
inline constexpr const char *dataset_property = "troupe:volume", *snapshot_property = "troupe:snapshot";
inline constexpr const char* pool_property = "troupe:pool"; // on what was created for the pool with that UUID
inline constexpr const char* catalog_dataset = "/troupe";

inline const char* label_property_of(std::string_view name) {
  return is_snapshot_name(name) ? snapshot_property : dataset_property;
}

/// The dataset that holds the pool.
inline std::string base_dataset_of(const config_map& config) { return std::string{get(config, "zfs.pool_name")}; }
/// Of that dataset's zpool: ONLINE, DEGRADED, SUSPENDED and so on; empty if it is not imported.
std::string state_of_zpool(const std::string& dataset);

/// What a disk or file says about its zpool, imported or not. Empty if it has none.
struct zpool_label {
  std::string name, guid;
};

/// Parts are datasets, zvols and their snapshots. A part is found by its label, a user property that holds its handle.
/// A new dataset has its handle as its name instead, so that creating it is one transaction.
/// The pool's calls are in zfs_pool.cpp, and its import is in zfs_import.cpp. Parts are found in zfs_lookup.cpp,
/// created and used in zfs_parts.cpp and zfs_delegation.cpp, and destroyed in zfs_removal.cpp. A takeover is in
/// zfs_takeover.cpp, and what concerns the snapshots and properties of others in zfs_foreign.cpp.
class zfs_store final : public part_store {
public:
  explicit zfs_store(pool_place place) : place_{place}, calls_{std::move(place)} {}
  store_abilities abilities() const override { return {.shares_snapshots = true, .size_step = 128 << 10}; }

  outcome<config_map> complete(config_map config) override;
  outcome<config_map> recognise(config_map config) override;
  outcome<void> create(const config_map& config, const std::string& catalog) override;
  outcome<void> open(const config_map& config, const std::string& catalog) override;
  outcome<void> close(const config_map& config) override;
  outcome<void> destroy(const config_map& config) override;
  outcome<void> grow(const config_map& config) override;
  outcome<pool_space> space() override;
  pool_health check() override;
  void adapt(const config_map& config) override;
  std::vector<std::string> take_repairs() override;
  bool is_responsive() const override;

  bool needs_block(const config_map& options) const override { return is_true(get(options, "zfs.block_mode")); }
  bool has(const std::string& handle) const override { return find_part(handle).has_value(); }
  outcome<void> create_part(const part_request& part) override;
  outcome<void> clone_part(const part_request& part) override;
  outcome<void> snapshot_parts(std::span<const part_request> parts) override;
  outcome<attached_part> attach(const std::string& handle) override;
  void detach(attached_part part) override;
  outcome<uint64_t> size_of(const std::string& handle) override;
  outcome<void> resize(const part_request& part) override;
  outcome<uint64_t> usage(const std::string& handle, usage_of what) override;
  outcome<bool> rename(const std::string& handle, const part_name& name) override;
  outcome<bool> remove(const std::string& handle, const handle_test& is_in_catalog) override;
  outcome<std::string> delegate(const part_request& wanted) override;
  outcome<bool> has_children(const std::string& handle) override;
  void tidy() override;
  bool take_new_listing() override { return has_new_listing_.exchange(false); }
  outcome<void> require_no_strays(const handle_test& is_in_catalog) override;
  outcome<void> pass_on_settings(const part_request& part) override;
  std::unique_ptr<volume_streams> make_streams(const std::shared_ptr<managed_pool>& pool) override;

  outcome<void> adopt(const config_map& config, const std::string& catalog,
                      std::span<const foreign_part> parts) override;
  outcome<bool> has_name(const foreign_part& part) override;
  outcome<void> give_back(const config_map& config) override;
  outcome<std::vector<std::string>> claim_leftovers() override;

  // For streams.
  struct zfs_part {
    std::string name; // in full
    bool is_zvol = false;
    bool is_labelled = false;    // it has the user property
    bool has_device = false;     // volmode=dev
    bool is_zoned = false;       // it is or was delegated; of a snapshot: its dataset
    bool is_rolled_back = false; // a hidden dataset that holds nothing but its snapshots
    std::string was_named = {};  // before it was hidden
  };
  zfs_calls& calls() { return calls_; }
  /// No name changes while this is held.
  std::shared_lock<std::shared_mutex> lock_names() { return std::shared_lock{naming_}; }
  /// Answers from memory. Call `confirm` before the part's data is read, changed or destroyed.
  outcome<zfs_part> find_part(const std::string& handle) const;
  /// Fails unless the dataset or snapshot that `find_part` names afterwards has this handle in the zpool. If an
  /// administrator has moved it, this finds it again, so the caller must not hold `lock_names`.
  outcome<void> confirm(const std::string& handle);
  std::string name_by_handle(const std::string& kind, const std::string& handle) const;
  void remember(const std::string& handle, zfs_part part);

private:
  outcome<void> complete_dataset(config_map& config);
  void note_repair(std::string text);
  outcome<void> require_no_parts(const std::string& root);
  outcome<void> create_base(const config_map& config);
  outcome<void> create_own_datasets(const config_map& config);
  outcome<void> destroy_imported(const config_map& config);
  outcome<void> remove_unused_loop_file(const std::string& zpool);
  outcome<std::map<std::string, std::string>> owners_below(const std::string& dataset, int depth);
  std::string base() const;

  /// False: the zpool cannot be found. `guid` replaces the stored one.
  outcome<bool> import(const config_map& config, std::string guid = {});
  outcome<bool> import_loop_pool(const std::string& zpool, const std::string& guid);
  outcome<bool> run_import(const std::string& zpool, std::vector<std::string> words);
  outcome<void> resume(const std::string& zpool);
  outcome<void> load_key();
  zpool_label label_of(const std::string& device);
  outcome<void> require_no_namesake(const zpool_label& label, const std::string& device);
  std::string guid_file() const;
  std::string stored_guid() const;
  outcome<std::string> guid_of(const std::string& zpool);
  outcome<void> store_guid();
  outcome<void> note_creation();

  enum class whereabouts : uint8_t { as_known, gone, unknown };
  outcome<void> load_parts();
  void add_listed(const std::string& handle, const zfs_part& part); // these two need `mutex_`
  void add_listed_snapshot(const zfs_labelled_snapshot& snapshot);
  outcome<whereabouts> compare_label(const std::string& handle);
  /// As `confirm`. False: the part does not exist.
  outcome<bool> locate(const std::string& handle);
  outcome<bool> is_stray(const std::string& handle, const handle_test& is_in_catalog);
  void forget(const std::string& handle);
  /// The snapshots of a dataset follow it.
  void note_new_name(const std::string& from, const std::string& to);
  void change_part(const std::string& handle, const std::function<void(zfs_part&)>& change);
  /// Empty: no part has that name.
  std::string handle_named(const std::string& name) const;
  bool is_taken(const std::string& name) const { return !handle_named(name).empty(); }
  bool is_zoned(const std::string& dataset) const;

  std::string lxd_name(const part_name& name, bool is_disk) const;
  std::string foreign_name(const foreign_part& part) const;
  outcome<bool> set_name(const std::string& handle, const std::string& name);
  outcome<attached_part> attach_view(const std::string& snapshot);

  outcome<bool> remove_located(const std::string& handle, const handle_test& is_in_catalog);
  outcome<bool> remove_snapshot(const std::string& handle, const zfs_part& part);
  outcome<bool> remove_dataset(const std::string& handle, const handle_test& is_in_catalog);
  outcome<std::string> hide(const std::string& handle);
  outcome<bool> keep_for_snapshots(const std::string& handle, const handle_test& is_in_catalog);
  outcome<std::string> clone_to_promote(const zfs_part& hidden, const std::vector<zfs_snapshot_facts>& snapshots,
                                        const handle_test& is_in_catalog);
  outcome<bool> promote(const std::string& clone, const std::string& origin);
  outcome<bool> outlast_foreign_snapshots(const std::string& handle, const handle_test& is_in_catalog);
  outcome<void> erase_contents(const std::string& handle);
  outcome<void> destroy_view(const std::string& view);

  outcome<std::vector<std::string>> descendants_of(const zfs_part& part);
  outcome<void> snapshot_tree(const std::string& handle, const zfs_part& dataset);
  outcome<void> replicate(const std::string& snapshot, const std::string& name);
  outcome<void> destroy_deferred(const std::vector<std::string>& snapshots);
  outcome<bool> destroy_tree(const std::string& dataset, const handle_test& is_in_catalog);

  const pool_place place_;
  zfs_calls calls_;
  std::atomic<bool> was_open_ = false;         // so if the zpool is gone, an administrator has exported it
  std::atomic<bool> was_cleared_ = false;      // since it was last suspended
  std::atomic<bool> has_new_listing_ = false;  // see `take_new_listing`
  std::shared_mutex naming_;                   // held shared while a name is in use, and exclusively while one changes
  mutable std::mutex mutex_;                   // guards all below
  std::string base_;                           // zfs.pool_name
  std::map<std::string, zfs_part> parts_;      // by handle
  std::map<std::string, std::string> handles_; // by name
  std::set<std::string> unchecked_;            // handles of labelled parts that have not been seen in the catalog
  std::set<std::string> unused_views_;
  std::vector<std::string> repairs_;
};

/// Fails if the part has the option zfs.delegate, and it or this ZFS cannot support that.
outcome<void> check_delegation(const part_request& part);

} // namespace troupe
