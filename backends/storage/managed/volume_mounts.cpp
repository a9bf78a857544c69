#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/managed/managed_pool.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_layout.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/uuid.hpp"

#include <cerrno>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

std::string mounts_of(const managed_pool& pool) { return pool.place.directory + "/.mounts"; }

// Removing the mount point also removes the copies that other mount namespaces have of the mount.
void free_mount_point(const std::string& path) {
  while (is_mount_point(path))
    if (!unmount(path) && !detach_mount(path)) return;
  rmdir(path.c_str());
}

outcome<std::string> mount_files(managed_pool& pool, const held_volume& volume, const volume_entry& entry) {
  auto& source = volume->files->source;
  if (entry.needs_uuid) {
    auto lock = TRY(lock_for_change(pool.place));
    TRY(renew_btrfs_uuid(source, lock.get()));
    if (volume->files->view.empty()) TRY(pool.index.update(volume, [](auto& now) { now.needs_uuid = false; }));
  }
  auto path = mounts_of(pool) + '/' + entry.key;
  free_mount_point(path);
  if (mkdir(path.c_str(), 0700) != 0) return fail_errno(errno, "Cannot create " + path);
  auto options = mount_options_for(entry.file_system, entry.options, entry.is_frozen);
  auto mounted = mount_device(source, entry.file_system.empty() ? "zfs" : entry.file_system, path, options);
  if (mounted) return path;
  rmdir(path.c_str());
  return fail(fault::backend_failed, mounted.error().message); // not_found would mean that there is no such volume
}

outcome<root_mount> attach_parts(managed_pool& pool, const held_volume& volume) {
  auto entry = pool.index.entry_of(volume);
  root_mount out;
  out.files_part = entry.files;
  out.disk_part = entry.disk;
  out.idmap = entry.idmap;
  if (!entry.disk.empty()) {
    volume->disk = TRY(pool.store->attach(entry.disk));
    out.disk = volume->disk->source;
  }
  if (!entry.files.empty()) {
    if (!volume->files) volume->files = TRY(pool.store->attach(entry.files));
    out.path = out.folder = TRY(mount_files(pool, volume, entry));
    volume->files->name_lock.reset();
  }
  return out;
}

void set_link(managed_pool& pool, managed_volume& volume, const volume_id& id) {
  auto wanted = volume.attached && !volume.attached->path.empty() && id.kind != hidden_kind && !is_snapshot_volume(id)
                    ? pool.place.directory + '/' + id.kind + '/' + id.name
                    : "";
  if (wanted == volume.link) return;
  if (!volume.link.empty()) unlink(volume.link.c_str());
  volume.link = wanted;
  if (wanted.empty()) return;
  mkdir((pool.place.directory + '/' + id.kind).c_str(), 0700);
  // For administrators only: nothing depends on the link.
  if (symlink(volume.attached->path.c_str(), wanted.c_str()) != 0) volume.link.clear();
}

} // namespace

outcome<root_mount> attach_volume(managed_pool& pool, const held_volume& volume) {
  if (volume->attached) return *volume->attached;
  auto attached = attach_parts(pool, volume);
  if (attached)
    volume->attached = *attached;
  else
    detach_volume(pool, *volume);
  set_link(pool, *volume, pool.index.id_of(volume));
  return attached;
}

// Another process may keep the file system alive after the unmount, and a snapshot must not miss its cached writes.
void detach_volume(managed_pool& pool, managed_volume& volume) {
  if (auto flushed = volume.files && volume.files->device ? flush_volume(volume) : outcome<void>{}; !flushed)
    pool.set_late_failure("A volume may have lost its last writes: " + flushed.error().message);
  if (auto was = std::exchange(volume.attached, std::nullopt); was && !was->path.empty()) free_mount_point(was->path);
  set_link(pool, volume, {});
  volume.is_delegated = false;
  for (auto* part : {&volume.files, &volume.disk})
    if (auto attached = std::exchange(*part, std::nullopt)) {
      attached->name_lock.reset();
      pool.store->detach(std::move(*attached));
    }
}

outcome<root_mount> use_volume(const managed_pool_ptr& pool, const held_volume& volume) {
  std::lock_guard lock{volume->attaching};
  auto out = TRY(attach_volume(*pool, volume));
  ++volume->users;
  out.loan = {volume.get(), [pool, held = volume](const void*) mutable {
                auto unheld = held->shared_from_this(); // a deleted volume need not wait for the task below
                bool was_last = --held->users == 0;
                held.reset();
                if (!was_last && !pool->store->shared()) return;
                auto detach = [pool, unheld] {
                  std::lock_guard again{unheld->attaching};
                  if (unheld->users == 0) return detach_volume(*pool, *unheld);
                  // Its last writer may have left, and then other members can read it.
                  if (pool->index.id_of(unheld).kind != "custom") return;
                  if (auto flushed = flush_volume(*unheld); !flushed) pool->set_late_failure(flushed.error().message);
                };
                pool->place.aside ? pool->place.aside(detach) : detach();
              }};
  return out;
}

outcome<root_mount> use_foreign_volume(const managed_pool_ptr& pool, volume_entry entry) {
  auto volume = std::make_shared<managed_volume>();
  auto& part = entry.disk.empty() ? volume->files : volume->disk;
  part = TRY(pool->store->shared()->attach_copy(entry.disk.empty() ? entry.files : entry.disk));
  volume->attached.emplace();
  std::shared_ptr<const void> loan{volume.get(), [pool, volume](const void*) {
                                     auto detach = [pool, volume] { detach_volume(*pool, *volume); };
                                     pool->place.aside ? pool->place.aside(detach) : detach();
                                   }};
  entry.key = make_uuid_v4(); // each reader has its own mount point
  entry.needs_uuid = entry.file_system == "btrfs" && open_path(part->source, O_RDONLY | O_EXCL);
  if (entry.disk.empty())
    volume->attached->path = volume->attached->folder = TRY(mount_files(*pool, volume, entry));
  else
    volume->attached->disk = part->source;
  auto out = *volume->attached;
  out.loan = std::move(loan);
  return out;
}

outcome<void> flush_volume(managed_volume& volume) {
  if (volume.disk && fsync(volume.disk->device.get()) != 0) return fail_errno(errno, "Cannot sync a volume's disk");
  if (!volume.attached || volume.attached->path.empty()) return {};
  auto root = TRY(open_directory(volume.attached->path));
  return syncfs(root.get()) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot sync " + volume.attached->path);
}

void relink_volume(managed_pool& pool, const held_volume& volume) {
  std::lock_guard lock{volume->attaching};
  set_link(pool, *volume, pool.index.id_of(volume));
}

void remove_stale_mounts(managed_pool& pool) {
  auto paths_in = [](const std::string& directory) {
    auto names = read_names(directory).value_or(std::vector<std::string>{});
    for (auto& name : names) name.insert(0, directory + '/');
    return names;
  };
  for (auto& path : paths_in(mounts_of(pool))) free_mount_point(path);
  for (auto* kind : {"/containers", "/virtual-machines", "/images", "/custom"}) {
    for (auto& link : paths_in(pool.place.directory + kind)) unlink(link.c_str());
    rmdir((pool.place.directory + kind).c_str());
  }
}

} // namespace troupe
