#pragma once

#include "backends/storage/managed/catalog_index.hpp"

namespace troupe {

/// What a managed driver shares with the volumes that are in use, which may outlive it.
struct managed_pool {
  managed_pool(pool_place at, config_map settings, std::unique_ptr<part_store> parts)
      : place{std::move(at)}, store{std::move(parts)}, index{place.name, store->make_catalog(catalog_directory())},
        config_{std::move(settings)} {}

  /// Where a store that keeps its catalog in a file system mounts that.
  std::string catalog_directory() const { return place.directory + "/.catalog"; }

  config_map config() const {
    std::lock_guard lock{mutex_};
    return config_;
  }
  config_map set_config(config_map config) {
    std::lock_guard lock{mutex_};
    return config_ = std::move(config);
  }
  /// The last failure that no request could report, such as that of a sync at an unmount. Empty: none.
  std::string late_failure() const {
    std::lock_guard lock{mutex_};
    return late_failure_;
  }
  void set_late_failure(std::string message) {
    std::lock_guard lock{mutex_};
    late_failure_ = std::move(message);
  }

  const pool_place place;
  const std::unique_ptr<part_store> store;
  catalog_index index;
  std::mutex tidying; // one thread at a time empties the trash

private:
  mutable std::mutex mutex_;
  config_map config_;
  std::string late_failure_;
};
using managed_pool_ptr = std::shared_ptr<managed_pool>;

// ---- volume_mounts.cpp

/// Attaches and mounts the volume until the last copy of the result is destroyed. A rename or a deletion does not
/// disturb its users.
outcome<root_mount> use_volume(const managed_pool_ptr& pool, const held_volume& volume);
/// The same for reading a custom volume of another member.
outcome<root_mount> use_foreign_volume(const managed_pool_ptr& pool, volume_entry entry);
/// These two need the volume's lock `attaching`.
outcome<root_mount> attach_volume(managed_pool& pool, const held_volume& volume);
void detach_volume(managed_pool& pool, managed_volume& volume);
/// Writes what the host has cached of an attached volume to its devices.
outcome<void> flush_volume(managed_volume& volume);
/// Lets POOL/KIND/NAME lead to the mount point of an attached volume, under its present name.
void relink_volume(managed_pool& pool, const held_volume& volume);
/// Unmounts what an earlier daemon has left. Running instances keep their own mounts.
void remove_stale_mounts(managed_pool& pool);

// ---- volume_creation.cpp

/// A key and the handles for a volume with the same parts as `like`.
volume_entry entry_like(const volume_entry& like);
/// Of a file system on a block device that has no `size`.
uint64_t default_block_size(const managed_pool& pool);
/// The pool's defaults of the driver's keys, overlaid by `own`.
config_map options_with_defaults(const managed_pool& pool, const config_map& own);
outcome<new_volume_ptr> begin_managed(const managed_pool_ptr& pool, const volume_id& id, const volume_request& request);
outcome<void> clone_managed(const managed_pool_ptr& pool, const held_volume& source, const volume_id& target,
                            const volume_request& request);
/// `unsupported` if a copy of the volume's files would lack the datasets that a container has created below it.
outcome<void> check_childless(managed_pool& pool, const volume_entry& entry);
/// A hidden snapshot of the volume as it is now, which is deleted when it is no longer held.
outcome<held_volume> temporary_snapshot(const managed_pool_ptr& pool, const held_volume& source);
/// Makes an image or a snapshot that has been filled unchangeable.
outcome<void> freeze_volume(const managed_pool_ptr& pool, const held_volume& volume);
/// Moves the files of a volume that has no users to a smaller block device; 0: one that just holds them. Needs the
/// volume's lock `attaching`.
outcome<void> shrink_files(const managed_pool_ptr& pool, const held_volume& volume, uint64_t bytes);

// ---- volume_trash.cpp

/// Removes the parts of hidden volumes, and gives parts the names that their volumes have now. `in_use` names what
/// keeps a part open. `patient`: a part that was busy is tried again only after a delay.
outcome<void> tidy_pool(managed_pool& pool, bool patient);
/// `in_use` names a part of a deleted volume that the catalog has lost track of.
outcome<void> require_no_strays(managed_pool& pool);

} // namespace troupe
