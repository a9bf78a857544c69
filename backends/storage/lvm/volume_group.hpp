#pragma once

#include "backends/storage/lvm/device_mapper.hpp"
#include "backends/storage/lvm/group_search.hpp"
#include "backends/storage/managed/part_store.hpp"
#include "backends/storage/mounts.hpp"

#include <atomic>
#include <mutex>
#include <shared_mutex>

namespace troupe {

inline constexpr std::string_view pool_tag = "troupe.pool="; // followed by the pool's UUID

/// The tag of what was created for the pool.
std::string tag_of_pool(const config_map& config);

struct logical_volume {
  std::string name;
  uint64_t bytes = 0;
  std::string type = {};   // linear, striped, thin, thin-pool
  std::string origin = {}; // of a thick snapshot
  std::string pool = {};   // of a thin volume
  std::vector<std::string> tags = {};
  bool zeroes = true; // a thin pool that clears the blocks that it hands out

  /// The rest of the tag that starts so; empty without one.
  std::string tag(std::string_view prefix) const;
};

struct volume_group_facts {
  uint64_t bytes = 0, free = 0, extent = 0;
  std::vector<std::string> tags;
};

/// A volume group, through the `lvm` program. Commands read only the group's own disks, and change nothing unless
/// they see all of them. Thread-safe.
class volume_group {
public:
  explicit volume_group(pool_place place) : place_{std::move(place)} {}

  /// Finds the disks of the config's group, and attaches its loop file. False: there is no such group.
  outcome<bool> find(const config_map& config);
  /// The name of the group on a disk or in the loop file; empty if there is none.
  outcome<std::string> name_on(const std::string& source);
  outcome<void> create(const config_map& config, const std::string& tag);
  /// Makes the group's metadata safe from power cuts, if it is in the pool's loop file.
  outcome<void> allocate_metadata_area();
  /// Lets go of the loop device, which ends with the last active volume.
  void release();

  std::string name() const;
  std::vector<std::string> disks() const;
  /// Whether the host lacked one of its disks at the last look-up. RAID volumes are then activated without it.
  bool is_degraded() const { return is_degraded_; }
  std::string missing_disk_text() const;
  std::string path_of(const std::string& volume) const { return name() + '/' + volume; }
  std::optional<mapped_device> mapped(const std::string& volume) const;

  /// `words`: an LVM command and its arguments.
  outcome<std::string> run(std::vector<std::string> words);
  outcome<void> change(std::vector<std::string> words);
  /// Removes the volume with that tag, if there is one.
  outcome<void> remove_tagged(const std::string& tag);
  /// Looks the disks up again by the group's UUID, as an administrator may add and remove some.
  outcome<void> refresh_disks();
  outcome<std::vector<logical_volume>> volumes();
  outcome<volume_group_facts> facts();
  /// Activates it unless it is active.
  outcome<mapped_device> activate(const std::string& volume);

private:
  outcome<std::string> device_of(const std::string& source);
  outcome<std::vector<found_group>> groups_of_loop_pool(const config_map& config);
  outcome<std::vector<found_group>> groups_of_disk_pool(const config_map& config);
  outcome<void> use(const found_group& group);
  std::string uuid() const;
  outcome<bool> change_if_complete(std::vector<std::string> words, const std::string& selection = {});
  outcome<config_map> group_row();

  const pool_place place_;
  std::atomic<bool> is_degraded_ = false;
  std::shared_mutex metadata_mutex_; // LVM's commands share it
  mutable std::mutex mutex_;
  std::string name_, uuid_;
  std::vector<std::string> disks_;
  loop_device loop_;
};

} // namespace troupe
