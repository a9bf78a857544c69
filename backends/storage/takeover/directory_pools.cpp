#include "backends/storage/takeover/directory_pools.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/tree.hpp"
#include "messages/try.hpp"

#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>

namespace troupe {
namespace {

constexpr const char* lxd_kinds[] = {"containers", "virtual-machines", "custom", "images"};
constexpr const char* lxd_only_directories[] = {"containers-snapshots", "virtual-machines-snapshots",
                                                "custom-snapshots", "buckets"};

bool has_path(const std::string& path) { return faccessat(AT_FDCWD, path.c_str(), F_OK, AT_SYMLINK_NOFOLLOW) == 0; }

std::string lxd_path(const pool_layout& layout, const foreign_volume& volume) {
  auto name = volume.name + (volume.is_iso ? ".iso" : "");
  if (volume.snapshot.empty()) return layout.directory() + '/' + volume.kind + '/' + name;
  return layout.directory() + '/' + volume.kind + "-snapshots/" + name + '/' + volume.snapshot;
}

outcome<void> ensure_directory(const std::string& path, mode_t mode) {
  if ((mkdir(path.c_str(), mode) == 0 || errno == EEXIST) && chmod(path.c_str(), mode) == 0) return {};
  return fail_errno(errno, "Cannot create " + path);
}

outcome<void> set_writable(const std::string& path, bool is_writable) {
  auto volume = TRY(open_directory(path));
  if (!is_subvolume(volume.get()) || is_read_only(volume.get()) != is_writable) return {};
  return set_read_only(volume.get(), !is_writable) ? outcome<void>{} : fail_errno(errno, "Cannot change " + path);
}

// A read-only subvolume cannot move to another directory.
outcome<void> move_volume(const std::string& from, const std::string& to) {
  if (from == to) return {};
  if (has_path(from)) TRY(set_writable(from, true));
  return move_durably(from, to);
}

// The driver finds this mount, and keeps it.
outcome<std::string> reach_pool(const pool_place& place, const foreign_pool& pool) {
  std::string source{get(pool.config, "source")};
  if (!pool.config.contains("volatile.fs_uuid")) return source;
  TRY(make_pool_directory(place.directory));
  if (is_mount_point(place.directory)) return place.directory;
  auto loop = TRY(std::filesystem::is_regular_file(source) ? attach_loop(source) : loop_device{{}, source});
  TRY(mount_device(loop.path, "btrfs", place.directory,
                   get(pool.config, "btrfs.mount_options", "user_subvol_rm_allowed")));
  return place.directory;
}

} // namespace

outcome<void> move_durably(const std::string& from, const std::string& to) {
  if (!has_path(from) && has_path(to)) return {};
  if (has_path(to)) return fail(fault::already_exists, "Cannot move " + from + ", because " + to + " exists");
  if (rename(from.c_str(), to.c_str()) != 0) return fail_errno(errno, "Cannot move " + from + " to " + to);
  return sync_folder_of(to).and_then([&] { return sync_folder_of(from); });
}

outcome<void> adopt_directories(const pool_place& place, const foreign_pool& pool) {
  pool_layout layout{place.name, TRY(reach_pool(place, pool))};
  TRY(ensure_directory(layout.trash(), 0700));
  TRY(layout.complete());
  for (auto& volume : pool.volumes) {
    auto from = lxd_path(layout, volume), to = layout.path(volume.id);
    TRY(move_volume(from, to));
    if (volume.snapshot.empty()) continue;
    if (!volume.has_disk) TRY(write_disk_idmap(to, volume.kind == "custom", volume.idmap));
    TRY(set_writable(to, false));
    rmdir(std::filesystem::path{from}.parent_path().c_str()); // succeeds after the last snapshot
  }
  for (auto* name : lxd_only_directories) rmdir((layout.directory() + '/' + name).c_str());
  return sync_folder(layout.directory());
}

outcome<void> return_directories(const pool_place& place, const foreign_pool& pool) {
  pool_layout layout{place.name, TRY(reach_pool(place, pool))};
  auto& root = layout.directory();
  for (auto* name : lxd_kinds) TRY(ensure_directory(root + '/' + name, 0711));
  for (auto* name : lxd_only_directories) TRY(ensure_directory(root + '/' + name, 0711));
  for (auto& volume : pool.volumes) {
    auto from = layout.path(volume.id), to = lxd_path(layout, volume);
    if (!has_path(from) && !has_path(to)) continue; // it was deleted in Troupe
    if (!volume.snapshot.empty()) TRY(ensure_directory(std::filesystem::path{to}.parent_path(), 0700));
    TRY(move_volume(from, to));
    if (!volume.snapshot.empty()) TRY(set_writable(to, false));
  }
  for (auto* name : {"/snapshots", "/disks"})
    if (rmdir((root + name).c_str()) != 0 && errno != ENOENT) return fail_errno(errno, "Cannot remove " + root + name);
  auto directory = TRY(open_directory(root));
  for (auto* name : {".labels", ".sealed", ".incomplete", ".trash"}) TRY(remove_tree(directory.get(), name));
  TRY(sync_folder(directory.get(), root));
  directory.reset();
  unlink((place.disks + '/' + place.name + ".redo").c_str());
  if (get(pool.config, "source") == place.directory) return {};
  if (is_mount_point(place.directory)) TRY(detach_mount(place.directory));
  return remove_pool_directory(place.directory);
}

} // namespace troupe
