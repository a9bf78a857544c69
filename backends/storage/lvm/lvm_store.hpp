#pragma once

#include "backends/storage/lvm/volume_group.hpp"

#include <atomic>
#include <chrono>
#include <set>
#include <shared_mutex>

namespace troupe {

inline constexpr const char *catalog_volume = "troupe_catalog", *snapshot_tag = "troupe.snapshot";
inline constexpr std::string_view part_tag = "troupe.part=";

/// Parts are logical volumes, thin or thick, which carry their handle as a tag. The pool's calls are in lvm_pool.cpp,
/// those of parts in lvm_parts.cpp, those of thick snapshots in lvm_snapshots.cpp, and those of a takeover in
/// lvm_takeover.cpp.
class lvm_store final : public part_store {
public:
  lvm_store(pool_place place, const config_map& config);
  store_abilities abilities() const override;

  outcome<config_map> complete(config_map config) override;
  outcome<config_map> recognise(config_map config) override;
  outcome<void> create(const config_map& config, const std::string& catalog) override;
  outcome<void> open(const config_map& config, const std::string& catalog) override;
  outcome<void> close(const config_map& config) override;
  outcome<void> destroy(const config_map& config) override;
  outcome<void> grow(const config_map& config) override;
  outcome<pool_space> space() override;
  pool_health check() override;

  bool needs_block(const config_map&) const override { return true; }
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
  outcome<bool> remove(const std::string& handle, const handle_test&) override;

  outcome<void> adopt(const config_map& config, const std::string& catalog,
                      std::span<const foreign_part> parts) override;
  outcome<bool> has_name(const foreign_part& part) override;
  outcome<void> give_back(const config_map& config) override;

private:
  struct lvm_part {
    std::string name;
    uint64_t bytes = 0;      // of its device; of a thick snapshot, about that
    std::string origin = {}; // the handle of a thick snapshot's origin
    bool is_snapshot = false;
  };

  outcome<void> complete_existing(config_map& config);
  outcome<void> create_thin_pool(const config_map& config);
  outcome<void> create_catalog(const config_map& config, bool has_thin_pool);
  std::string thin_pool() const;
  std::optional<thin_pool_status> thin_status() const;
  outcome<std::string> enlarge_thin_pool(const thin_pool_status& status);
  outcome<void> require_space() const;
  outcome<void> require_disks_of_pool(const std::string& thin);
  outcome<void> follow_disks();
  pool_health check_volumes();

  outcome<void> load_parts();
  outcome<lvm_part> find_part(const std::string& handle) const;
  std::vector<lvm_part> snapshots_of(const std::string& handle) const;
  std::string claim_name(const std::string& handle, const part_name& name);
  outcome<void> add_part(const part_request& part, lvm_part made, std::vector<std::string> words);
  outcome<void> clear(const std::string& volume);
  outcome<void> extend_thick_disk(const part_request& wanted);
  outcome<bool> set_name(const std::string& handle, const std::string& name);

  outcome<void> add_thick_snapshot(const part_request& part);
  /// Whether the group has the space for a thick volume and its snapshots to grow to that size.
  outcome<void> check_snapshots_can_grow(const std::string& origin, uint64_t bytes);
  /// Enlarges the thick snapshots of that part, or of all parts, that could overflow.
  outcome<void> enlarge_snapshots(const std::string& origin = {});
  /// Names the active thick snapshots that have overflowed or could overflow; empty if there is none.
  std::string snapshot_trouble() const;

  const pool_place place_;
  volume_group group_;
  std::atomic<bool> is_open_ = false, is_metadata_allocated_ = false;
  std::atomic<uint64_t> extent_ = 4 << 20; // bytes
  std::atomic<std::chrono::steady_clock::time_point> look_for_disks_at_ = {};
  std::shared_mutex naming_; // held shared while a name is in use, and exclusively while one changes
  mutable std::mutex mutex_; // guards all below
  std::string thin_pool_;    // empty: volumes are thick
  std::map<std::string, lvm_part> parts_;
  std::set<std::string> names_; // of all volumes in the group
  std::chrono::steady_clock::time_point ask_for_space_at_ = {};
};

/// A size as an argument of LVM.
std::string lvm_bytes(uint64_t bytes);
/// The name of a part as LXD spells it; empty if LVM would refuse it in that group.
std::string lvm_name_of(std::string_view group, const part_name& name, bool is_disk);
/// `--stripes` and `--stripesize`, from the keys that start with `prefix`.
std::vector<std::string> stripe_options(const config_map& config, const std::string& prefix);

} // namespace troupe
