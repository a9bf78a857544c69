#include "backends/storage/pool_volumes.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tree.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace troupe {

namespace {

class new_directory final : public new_volume {
public:
  new_directory(staged_volume staged, volume_id id, std::function<outcome<void>(staged_volume)> publish)
      : staged_{std::move(staged)}, id_{std::move(id)}, publish_{std::move(publish)} {}

  const std::string& directory() const override { return staged_.path; }

  outcome<unique_fd> create_disk(uint64_t bytes) override {
    auto volume = TRY(open_directory(staged_.path));
    auto disk = TRY(make_root_disk(volume.get()));
    if (ftruncate(disk.get(), static_cast<off_t>(bytes)) == 0) return disk;
    return fail_errno(errno, "Cannot create a disk of " + std::to_string(bytes) + " bytes");
  }

  outcome<void> publish() override {
    TRY(sync_volume(staged_.path, id_));
    return publish_(std::move(staged_));
  }

private:
  staged_volume staged_;
  const volume_id id_;
  const std::function<outcome<void>(staged_volume)> publish_;
};

} // namespace

new_volume_ptr staged_directory(staged_volume staged, volume_id id,
                                std::function<outcome<void>(staged_volume)> publish) {
  return std::make_unique<new_directory>(std::move(staged), std::move(id), std::move(publish));
}

pool_health check_directory_pool(const pool_layout& layout) {
  if (auto made = layout.require_made(); !made) return {{{pool_trouble::unavailable, made.error().message}}};
  struct statvfs facts {};
  if (statvfs(layout.directory().c_str(), &facts) != 0)
    return {{{pool_trouble::unavailable, fail_errno(errno, "Cannot read " + layout.directory()).value().message}}};
  if ((facts.f_flag & ST_RDONLY) == 0) return {};
  return {{{pool_trouble::read_only, "The file system of " + layout.directory() + " is read-only"}}};
}

outcome<void> check_empty_source(const std::string& source, const pool_place& place) {
  auto names = read_names(source);
  if (!names) return fail(fault::invalid, "The source " + source + " is not a directory that can be used");
  if (is_same_file(source, place.directory))
    return fail(fault::invalid, "The source " + source + " is the place where the pool is mounted");
  bool empty = std::all_of(names->begin(), names->end(), [](const std::string& name) { return name == "lost+found"; });
  return empty ? outcome<void>{} : fail(fault::invalid, "The source " + source + " is not empty");
}

outcome<void> make_pool_directory(const std::string& directory) {
  if (mkdir(directory.c_str(), 0711) == 0)
    return chmod(directory.c_str(), 0711) == 0 ? sync_folder_of(directory)
                                               : fail_errno(errno, "Cannot set the mode of " + directory);
  if (errno != EEXIST) return fail_errno(errno, "Cannot create " + directory);
  return {};
}

bool holds_pool(const std::string& directory) { return pool_layout{"", directory}.require_made().has_value(); }

outcome<void> remove_pool_directory(const std::string& directory) {
  if (rmdir(directory.c_str()) != 0)
    return errno == ENOENT ? outcome<void>{} : fail_errno(errno, "Cannot remove " + directory);
  // On a shared file system, another member can remove the parent as soon as it is empty.
  auto synced = sync_folder_of(directory);
  return !synced && synced.error().code == fault::not_found ? outcome<void>{} : synced;
}

outcome<void> make_root(const std::string& volume, const volume_id& id) {
  if (id.kind == "custom") // nobody else enters the folder that it lies in
    return chmod(volume.c_str(), 0711) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot set the mode of " + volume);
  if (id.kind == "virtual-machines" || id.kind == "disks") {
    auto directory = open_directory(volume);
    if (!directory) return tl::unexpected{directory.error()};
    auto disk = make_root_disk(directory->get());
    return disk ? outcome<void>{} : tl::unexpected{disk.error()};
  }
  auto rootfs = volume + "/rootfs";
  if (mkdir(rootfs.c_str(), 0755) != 0 || chmod(rootfs.c_str(), 0755) != 0) // whatever the umask says
    return fail_errno(errno, "Cannot create " + rootfs);
  return {};
}

bool is_disk(const volume_id& id, const std::string& directory) {
  return id.kind == "virtual-machines" || id.kind == "disks" || (id.kind == "snapshots" && has_root_disk(directory));
}

root_mount volume_at(const volume_id& id, std::string directory) {
  root_mount out;
  if (is_disk(id, directory)) out.disk = directory + '/' + root_disk_name;
  out.path = directory;
  out.folder = std::move(directory);
  return out;
}

outcome<root_mount> lend_directory(const pool_layout& layout, const volume_id& id) {
  auto there = layout.exists(id);
  if (!there) return tl::unexpected{there.error()};
  if (!*there) return fail(fault::not_found, "The storage volume " + layout.path(id) + " does not exist");
  return volume_at(id, layout.path(id));
}

outcome<void> grow_disk(const volume_id& id, const std::string& directory, uint64_t bytes) {
  return id.kind == "snapshots" ? outcome<void>{} : grow_root_disk(directory + '/' + root_disk_name, bytes);
}

outcome<void> check_clone(const volume_id& source, bool machine, const volume_id& target) {
  auto refuse = [&](const std::string& why) {
    return fail(fault::invalid, "The storage volume " + source.kind + '/' + source.name + why);
  };
  if ((source.kind == "disks") != (target.kind == "disks")) return refuse(" cannot become one of kind " + target.kind);
  if (target.kind == "virtual-machines" && !machine) return refuse(" is not of a virtual machine");
  if (target.kind == "containers" && machine) return refuse(" is of a virtual machine");
  return {};
}

outcome<void> check_sealable(const pool_layout& layout, const volume_id& id) {
  auto there = layout.exists(id);
  if (!there) return tl::unexpected{there.error()};
  if (id.kind != "images" && id.kind != "snapshots")
    return fail(fault::invalid, "Only the volume of an image or a snapshot can be sealed");
  if (!*there) return fail(fault::not_found, "The storage volume " + layout.path(id) + " does not exist");
  return {};
}

outcome<void> sync_volume(const std::string& volume, const volume_id& id) {
  auto fd = open_directory(volume);
  if (!fd) return tl::unexpected{fd.error()};
  bool closed = id.kind == "custom" || (fchown(fd->get(), 0, 0) == 0 && fchmod(fd->get(), 0700) == 0);
  if (!closed || syncfs(fd->get()) != 0) return fail_errno(errno, "Cannot sync the volume " + volume);
  return {};
}

outcome<void> sync_limit(int volume, const volume_id& id) {
  if (id.kind != "custom" || syncfs(volume) == 0) return {};
  return fail_errno(errno, "Cannot sync the limit of the volume " + id.name);
}

outcome<uint64_t> volume_usage(const pool_layout& layout, const volume_id& id) {
  if (auto there = layout.exists(id); !there) return tl::unexpected{there.error()};
  auto fd = open_directory(layout.path(id));
  if (!fd) return tl::unexpected{fd.error()};
  return tree_usage(fd->get());
}

namespace {

// One that cannot be removed does not keep the others. A folder that is not there has nothing.
outcome<void> remove_all(const std::string& folder, const outcome<std::vector<std::string>>& names) {
  if (!names) return names.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{names.error()};
  if (names->empty()) return {};
  auto there = open_directory(folder);
  if (!there) return tl::unexpected{there.error()};
  outcome<void> first;
  for (auto& name : *names)
    if (auto removed = remove_tree(there->get(), name); !removed && first) first = removed;
  return first;
}

} // namespace

outcome<void> empty_pool_trash(const pool_layout& layout) {
  // In its place: what was to be sent is a read-only subvolume, which cannot move.
  auto swept = remove_all(layout.incomplete(), layout.leftovers());
  auto emptied = remove_all(layout.trash(), layout.trash_entries());
  return swept ? emptied : swept;
}

outcome<void> unmake_pool(const pool_layout& layout) {
  if (!layout.is_only_ours()) return {};
  if (auto emptied = empty_pool_trash(layout); !emptied) return emptied;
  return layout.unmake();
}

} // namespace troupe
