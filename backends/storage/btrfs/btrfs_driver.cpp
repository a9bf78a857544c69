#include "backends/storage/btrfs/btrfs_driver.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/btrfs/btrfs_format.hpp"
#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_config.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace troupe {
namespace {

// The first directory with a changed subvolume commits the transaction. syncfs would also write all cached file data.
outcome<void> sync_names(const pool_layout& layout) {
  for (auto* kind : {"containers", "virtual-machines", "snapshots", "images", "custom", "disks"})
    TRY(layout.sync({kind, ""}));
  return {};
}

} // namespace

btrfs_driver::btrfs_driver(pool_place place, config_map config)
    : place_{std::move(place)}, config_{std::move(config)}, layout_{place_.name, place_.directory},
      redo_{place_.disks + '/' + place_.name + ".redo", [this] { return sync_names(layout_); }} {}

// After an orderly shutdown the pool is complete by itself, for example for a backup of its disk.
btrfs_driver::~btrfs_driver() { static_cast<void>(redo_.checkpoint()); }

std::string btrfs_driver::loop_file() const { return loop_file_of(place_); }

btrfs_driver::origin btrfs_driver::origin_of(std::string_view source) const {
  if (source.empty() || source == loop_file()) return origin::loop_file;
  struct stat found;
  bool directory = stat(std::string{source}.c_str(), &found) == 0 && S_ISDIR(found.st_mode);
  // Only file systems that we made have a UUID, and what is gone must stay what it was.
  return directory || !config_.contains("volatile.fs_uuid") ? origin::directory : origin::block_device;
}

outcome<config_map> btrfs_driver::complete(config_map config) {
  if (auto checked = check_pool_config("btrfs", config); !checked) return tl::unexpected{checked.error()};
  auto source = get(config, "source");
  auto completed = source.empty() || source == loop_file() ? complete_loop(config) : complete_source(config);
  if (!completed) return tl::unexpected{completed.error()};
  std::lock_guard lock{pool_};
  return config_ = std::move(config);
}

outcome<void> btrfs_driver::complete_loop(config_map& config) const {
  TRY(complete_new_loop(place_, config));
  config.try_emplace("volatile.fs_uuid", make_uuid_v4());
  return {};
}

outcome<void> btrfs_driver::complete_source(config_map& config) const {
  std::string source{get(config, "source")};
  auto refuse = [](std::string text) { return fail(fault::invalid, std::move(text)); };
  if (config.contains("size")) return refuse("The config key size is only for a storage pool in a loop file");
  struct stat found;
  if (stat(source.c_str(), &found) != 0) return refuse("The source " + source + " does not exist");
  if (S_ISBLK(found.st_mode)) {
    config.try_emplace("volatile.fs_uuid", make_uuid_v4());
  } else if (S_ISDIR(found.st_mode)) {
    if (btrfs_uuid_at(source).empty()) return refuse("The source " + source + " is not on a btrfs");
    if (config.contains("btrfs.mount_options"))
      return refuse("The config key btrfs.mount_options has no effect on an existing directory");
    if (auto usable = check_empty_source(source, place_); !usable) return usable;
  } else {
    return refuse("The source " + source + " is neither a block device nor a directory");
  }
  config.try_emplace("volatile.initial_source", source);
  return {};
}

// A file system says who it is, not where it was: its pool is looked for when it is mounted.
outcome<config_map> btrfs_driver::recognise(config_map config) {
  if (auto checked = check_pool_config("btrfs", config); !checked) return tl::unexpected{checked.error()};
  auto source = config.try_emplace("source", loop_file()).first->second;
  auto missing = [&](const char* what) { return fail(fault::not_found, "There is no " + (what + source)); };
  struct stat found;
  if (stat(source.c_str(), &found) != 0) return missing("");
  bool directory = S_ISDIR(found.st_mode);
  if (directory && (btrfs_uuid_at(source).empty() || !holds_pool(source)))
    return missing("storage pool of type btrfs in ");
  if (!directory) {
    auto uuid = btrfs_uuid_on(source);
    if (uuid.empty() || (source != loop_file() && !S_ISBLK(found.st_mode))) return missing("btrfs on ");
    config.insert_or_assign("volatile.fs_uuid", uuid);
  }
  if (source == loop_file())
    config.insert_or_assign("size", size_text(static_cast<uint64_t>(found.st_size)));
  else
    config.try_emplace("volatile.initial_source", source);
  std::lock_guard lock{pool_};
  return config_ = std::move(config);
}

bool btrfs_driver::is_ours_mounted() const {
  std::string source{get(config_, "source")};
  if (!is_mount_point(place_.directory)) return false;
  if (where() == origin::directory) return is_same_file(source, place_.directory);
  return btrfs_uuid_at(place_.directory) == get(config_, "volatile.fs_uuid");
}

// Device names may change with a boot; the UUID does not.
outcome<std::string> btrfs_driver::find_device() const {
  std::string uuid{get(config_, "volatile.fs_uuid")}, source{get(config_, "source")};
  if (!uuid.empty() && btrfs_uuid_on(source) == uuid) return source;
  auto by_uuid = "/dev/disk/by-uuid/" + uuid;
  if (where() == origin::block_device && !uuid.empty() && btrfs_uuid_on(by_uuid) == uuid) return by_uuid;
  return fail(fault::not_found, "The file system of storage pool " + place_.name + " is not on " + source);
}

outcome<void> btrfs_driver::bring_up() const {
  if (is_ours_mounted()) return {};
  if (is_mount_point(place_.directory))
    return fail(fault::wrong_state, "Another file system than the storage pool is mounted on " + place_.directory);
  std::string source{get(config_, "source")};
  if (where() == origin::directory) return bind_mount(source, place_.directory);
  auto device = find_device();
  if (!device) return tl::unexpected{device.error()};
  if (where() == origin::block_device) return mount_device(*device, "btrfs", place_.directory, mount_options());
  auto loop = attach_loop(*device);
  return loop ? mount_device(loop->path, "btrfs", place_.directory, mount_options()) : tl::unexpected{loop.error()};
}

std::string btrfs_driver::mount_options() const {
  std::string options{get(config_, "btrfs.mount_options", "user_subvol_rm_allowed")};
  if (where() != origin::loop_file) return options;
  // Freed blocks become holes in the loop file; not while a transaction commits.
  return options + (options.empty() ? "discard=async" : ",discard=async");
}

outcome<config_map> btrfs_driver::judge_change(const config_map& now, config_map wanted) const {
  auto source = std::string{get(now, "source")};
  auto refuse = [&](const std::string& why) {
    return fail(fault::invalid, "The storage pool " + place_.name + ' ' + why);
  };
  if (wanted.contains("size") && source != loop_file())
    return refuse("is as large as its source, " + source + ", and has no size of its own");
  if (now.contains("size")) wanted.try_emplace("size", get(now, "size"));
  if (!now.contains("volatile.fs_uuid") && wanted.contains("btrfs.mount_options"))
    return refuse("is in an existing directory, where btrfs.mount_options has no effect");
  auto checked = check_pool_change("btrfs", now, std::move(wanted));
  if (!checked || get(*checked, "size") == get(now, "size")) return checked;
  auto judged = judge_growth(parse_size(get(*checked, "size")).value_or(0));
  return judged ? checked : tl::unexpected{judged.error()};
}

constexpr uint64_t resized_min = 256 << 20; // the kernel gives no file system a smaller size than that

outcome<void> btrfs_driver::judge_growth(uint64_t bytes) const {
  auto refuse = [&](fault code, const std::string& why) { return fail(code, "The storage pool " + place_.name + why); };
  if (TRY(check_loop_growth(place_, bytes)) && bytes < resized_min)
    return refuse(fault::invalid, " can only grow to " + size_text(resized_min) + " or more");
  struct statfs pool;
  if (!is_mount_point(place_.directory) || statfs(place_.directory.c_str(), &pool) != 0)
    return refuse(fault::wrong_state, " is not mounted");
  if ((pool.f_flags & ST_RDONLY) != 0)
    return refuse(fault::wrong_state, " cannot be written: its file system may be damaged, see the kernel's log");
  return {};
}

outcome<void> btrfs_driver::adapt(const config_map& config) {
  std::lock_guard lock{pool_};
  config_ = config;
  if (auto up = bring_up(); !up) return up;
  if (where() == origin::directory) return {};
  // Also where nothing seems to change: a daemon of before may have given it others.
  return remount_device("btrfs", place_.directory, mount_options());
}

outcome<void> btrfs_driver::grow(const config_map& config) {
  std::lock_guard lock{pool_};
  config_ = config;
  auto size = parse_size(get(config_, "size"));
  if (where() != origin::loop_file || !size || *size < resized_min) return {};
  if (auto up = bring_up(); !up) return up;
  auto larger = grow_loop(loop_file(), *size);
  return larger ? fill_device(place_.directory) : larger;
}

outcome<void> btrfs_driver::make_file_system() const {
  if (where() == origin::directory) return {};
  bool loop = where() == origin::loop_file;
  std::string uuid{get(config_, "volatile.fs_uuid")}, device{get(config_, "source")};
  if (loop && btrfs_uuid_on(device).empty()) TRY(create_loop_file(place_, config_));
  if (!loop && is_true(get(config_, "source.wipe")) && btrfs_uuid_on(device) != uuid) TRY(wipe_disk(device));
  return make_btrfs(device, uuid, place_.name, loop);
}

outcome<void> btrfs_driver::create() {
  std::lock_guard lock{pool_};
  if (get(config_, "source").empty() || (where() == origin::loop_file && !config_.contains("volatile.fs_uuid")))
    return fail(fault::internal, "The config of storage pool " + place_.name + " was not completed");
  if (auto made = make_pool_directory(place_.directory); !made) return made;
  if (auto made = is_ours_mounted() ? outcome<void>{} : make_file_system(); !made) return made;
  if (auto up = bring_up(); !up) return up;
  if (where() != origin::directory && chmod(place_.directory.c_str(), 0711) != 0)
    return fail_errno(errno, "Cannot set the mode of " + place_.directory);
  return layout_.make();
}

outcome<void> btrfs_driver::unmake_contents() const {
  if (where() == origin::directory) return unmake_pool(layout_);
  auto volumes = layout_.list();
  if (volumes && !volumes->empty())
    return fail(fault::in_use, "The storage pool " + place_.name + " still holds " + volumes->front().kind + '/' +
                                   volumes->front().name);
  return {};
}

outcome<void> btrfs_driver::unmake_file_system() const {
  std::string uuid{get(config_, "volatile.fs_uuid")};
  if (where() == origin::block_device) {
    std::string device = find_device().value_or(std::string{get(config_, "source")});
    return access(device.c_str(), F_OK) == 0 ? unmake_btrfs(device, uuid) : outcome<void>{};
  }
  auto found = btrfs_uuid_on(loop_file());
  if (where() == origin::directory || (!found.empty() && found != uuid)) return {};
  return remove_loop_file(place_);
}

outcome<void> btrfs_driver::destroy() {
  std::lock_guard lock{pool_};
  bool mountable = access(place_.directory.c_str(), F_OK) == 0;
  auto up = mountable ? bring_up() : outcome<void>{};
  // What was never formatted or is gone holds nothing of ours.
  if (!up && up.error().code != fault::not_found) return up;
  if (mountable && up) {
    if (auto unmade = unmake_contents(); !unmade) return unmade;
    auto down = where() == origin::directory ? detach_mount(place_.directory) : end_file_system(place_.directory);
    if (!down) return down;
  }
  if (auto unmade = unmake_file_system(); !unmade) return unmade;
  TRY(redo_.remove());
  return remove_pool_directory(place_.directory);
}

outcome<void> btrfs_driver::open() {
  std::lock_guard lock{pool_};
  if (auto made = make_pool_directory(place_.directory); !made) return made;
  if (auto up = bring_up(); !up) return up;
  TRY(layout_.complete());
  return redo_.replay([this](auto& change) { return redo(change); });
}

outcome<void> btrfs_driver::close() {
  std::lock_guard lock{pool_};
  if (!is_ours_mounted()) return {};
  TRY(redo_.checkpoint());
  return unmount(place_.directory);
}

outcome<pool_space> btrfs_driver::space() { return layout_.space(); }

pool_health btrfs_driver::check() { return check_directory_pool(layout_); }

volume_labels btrfs_driver::labels() const { return volume_labels{layout_.labels()}; }

} // namespace troupe
