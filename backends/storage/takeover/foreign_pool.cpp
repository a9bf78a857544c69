#include "backends/storage/takeover/foreign_pool.hpp"

#include "backends/storage/btrfs/btrfs_format.hpp"
#include "backends/storage/cephfs/cephfs_driver.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/overlay_volumes.hpp"
#include "backends/storage/partial_volume.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/takeover/directory_pools.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>

namespace troupe {
namespace {

// A subvolume has a device number of its own, and can still be renamed within its mount.
bool is_same_mount(const std::string& one, const std::string& other) {
  struct statx a {
  }, b{};
  return statx(AT_FDCWD, one.c_str(), 0, STATX_MNT_ID, &a) == 0 &&
         statx(AT_FDCWD, other.c_str(), 0, STATX_MNT_ID, &b) == 0 && a.stx_mnt_id == b.stx_mnt_id;
}

// What is in the other server's state directory would be deleted with its package, so it moves to ours.
outcome<void> plan_move(const pool_place& place, const std::string& state_directory, foreign_pool& pool) {
  auto& source = pool.config["source"];
  bool is_loop = source.starts_with('/') && std::filesystem::is_regular_file(source);
  if (!is_loop && source != state_directory + "/storage-pools/" + place.name) return {};
  auto target = is_loop                ? loop_file_of(place)
                : pool.driver == "dir" ? place.directory
                                       : place.disks + '/' + place.name + ".subvolume";
  if (std::filesystem::exists(target)) return fail(fault::already_exists, target + " exists");
  if (is_same_mount(std::filesystem::path{source}.parent_path(), std::filesystem::path{target}.parent_path()))
    pool.former_source = std::exchange(source, target);
  else if (is_loop)
    return fail(fault::unsupported, "its loop file " + source + " is on another file system than " + place.disks +
                                        "; put Troupe's state directory on the same one");
  return {};
}

// LXD replaces the source of a btrfs on a disk by the UUID of that file system.
outcome<void> identify_btrfs(foreign_pool& pool) {
  auto& source = pool.config["source"];
  if (is_uuid(source)) {
    std::string first{get(pool.config, "volatile.initial_source")};
    source = btrfs_uuid_on(first) == source ? first : "/dev/disk/by-uuid/" + source;
  }
  auto now = pool.former_source.empty() ? source : pool.former_source;
  if (std::filesystem::is_directory(now)) return {};
  if ((pool.config["volatile.fs_uuid"] = btrfs_uuid_on(now)).empty())
    return fail(fault::not_found, "there is no btrfs on " + now);
  return {};
}

bool has_directories(const foreign_pool& pool) { return pool.driver == "dir" || pool.driver == "btrfs"; }

// `call` gets the pool's driver, which is managed or cephfs.
template <class Call>
outcome<void> with_driver_of(const pool_place& place, const foreign_pool& pool, Call call) {
  auto driver = make_storage_driver(pool.driver, place, pool.config);
  if (auto* managed = dynamic_cast<managed_driver*>(driver.get())) return call(*managed);
  if (auto* cephfs = dynamic_cast<cephfs_driver*>(driver.get())) return call(*cephfs);
  return fail(fault::unsupported, "A storage pool of the driver " + pool.driver + " cannot be taken over");
}

// Troupe may have unpacked an image again under a name that the other server knows, and with shifted IDs.
outcome<void> drop_own_images(storage_driver& driver, const foreign_pool& pool) {
  for (auto all = TRY(driver.list()); auto& id : all) {
    if (id.kind != "images") continue;
    auto known = std::ranges::find(pool.volumes, id, &foreign_volume::id);
    bool stays =
        known != pool.volumes.end() && (known->has_disk || TRY(disk_idmap_of(TRY(driver.use(id)), false)) == "[]");
    if (!stays) TRY(driver.destroy_volume(id));
  }
  return {};
}

outcome<void> drop_partial_volumes(storage_driver& driver) {
  for (auto all = TRY(driver.list()); auto& id : all)
    if (is_partial_volume(id)) TRY(driver.destroy_volume(id));
  return {};
}

} // namespace

outcome<void> locate_foreign_pool(const pool_place& place, const std::string& state_directory, foreign_pool& pool) {
  if (pool.driver == "zfs" || pool.driver == "lvm" || has_directories(pool))
    TRY(plan_move(place, state_directory, pool));
  if (pool.driver == "btrfs") return identify_btrfs(pool);
  if (pool.driver == "dir") return {};
  auto uuid = make_uuid_v4();
  if (pool.driver != "cephfs") pool.config["volatile.fs_uuid"] = uuid;
  if (traits_of(pool.driver).is_remote) pool.config[std::string{holder_key}] = uuid;
  return {};
}

outcome<void> adopt_foreign_pool(const pool_place& place, const foreign_pool& pool) {
  if (!pool.former_source.empty()) TRY(move_durably(pool.former_source, std::string{get(pool.config, "source")}));
  if (has_directories(pool)) return adopt_directories(place, pool);
  return with_driver_of(place, pool, [&](auto& driver) { return driver.adopt(pool); });
}

outcome<void> prepare_return(storage_driver& driver, const foreign_pool& pool) {
  if (auto* overlays = overlay_volumes::of(driver)) // a rebuild creates an overlay
    for (auto& volume : pool.volumes)
      if (auto root = driver.use(volume.id); root && !root->lower.empty()) TRY(overlays->flatten(volume.id));
  TRY(drop_own_images(driver, pool));
  TRY(drop_partial_volumes(driver));
  if (auto* managed = dynamic_cast<managed_driver*>(&driver)) return managed->restore_names(pool);
  return driver.checkpoint().and_then([&] { return driver.empty_trash(); });
}

outcome<void> return_foreign_pool(const pool_place& place, const foreign_pool& pool) {
  std::string source{get(pool.config, "source")};
  if (!pool.former_source.empty() && !std::filesystem::exists(source)) return {};
  TRY(has_directories(pool) ? return_directories(place, pool)
                            : with_driver_of(place, pool, [&](auto& driver) { return driver.give_back(pool); }));
  if (pool.former_source.empty()) return {};
  rmdir(pool.former_source.c_str()); // the other server may have been started, and created it again
  return move_durably(source, pool.former_source);
}

outcome<void> drop_foreign_leftovers(storage_driver& driver) {
  auto* managed = dynamic_cast<managed_driver*>(&driver);
  return managed ? managed->drop_leftovers() : outcome<void>{};
}

} // namespace troupe
