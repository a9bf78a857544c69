#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

#include <cerrno>
#include <poll.h>
#include <sys/inotify.h>
#include <sys/statvfs.h>

namespace troupe {
namespace {

outcome<struct statvfs> space_at(const std::string& path) {
  struct statvfs facts {};
  if (statvfs(path.c_str(), &facts) != 0) return fail_errno(errno, "Cannot get the usage of " + path);
  return facts;
}

outcome<uint64_t> bytes_used_at(const std::string& path) {
  return space_at(path).map([](auto facts) { return uint64_t{facts.f_blocks - facts.f_bfree} * facts.f_frsize; });
}

// A store may have to deactivate the part, so this does not wait for a detach in the background.
outcome<void> grow_part(managed_pool& pool, const held_volume& volume, const std::string& handle, uint64_t bytes) {
  if (std::lock_guard lock{volume->attaching}; volume->users == 0) detach_volume(pool, *volume);
  return pool.store->resize(
      {.handle = handle, .is_block = true, .bytes = bytes, .options = pool.index.entry_of(volume).options});
}

outcome<void> resize_disk(managed_pool& pool, const held_volume& volume, uint64_t bytes) {
  auto disk = pool.index.entry_of(volume).disk;
  auto now = TRY(pool.store->size_of(disk));
  if (bytes > now) return grow_part(pool, volume, disk, bytes);
  if (bytes + pool.store->abilities().size_step > now) return {};
  return fail(fault::invalid, "A disk cannot shrink: it has " + std::to_string(now) + " bytes, and " +
                                  std::to_string(bytes) + " were requested");
}

outcome<void> grow_files(const managed_pool_ptr& pool, const held_volume& volume, uint64_t bytes) {
  auto entry = pool->index.entry_of(volume);
  if (entry.file_system == "btrfs" && bytes < 256 << 20)
    return fail(fault::invalid, "A volume with btrfs can only grow to 256MiB or more");
  if (bytes > TRY(pool->store->size_of(entry.files))) TRY(grow_part(*pool, volume, entry.files, bytes));
  auto root = TRY(use_volume(pool, volume));
  auto lock = TRY(lock_for_change(pool->place));
  TRY(grow_file_system(entry.file_system, root.path, TRY(pool->store->size_of(entry.files)), lock.get()));
  return pool->index.update(volume, [&](volume_entry& now) { now.size = bytes; });
}

// A container that an earlier daemon started has a mount that `users` may not count. Needs the lock `attaching`.
// A helper that is just ending has one too, so this waits a while for the end of the file system.
outcome<bool> is_mounted_elsewhere(managed_pool& pool, const held_volume& volume) {
  constexpr int patience_ms = 10'000;
  auto path = TRY(attach_volume(pool, volume)).path;
  unique_fd watch{inotify_init1(IN_CLOEXEC)};
  int number = watch && inotify_add_watch(watch.get(), path.c_str(), IN_DELETE_SELF) >= 0 ? 0 : errno;
  detach_volume(pool, *volume);
  if (number != 0) return fail_errno(number, "Cannot watch " + path);
  pollfd end{watch.get(), POLLIN, 0};
  return poll(&end, 1, patience_ms) != 1;
}

outcome<void> resize_files(const managed_pool_ptr& pool, const held_volume& volume, uint64_t bytes) {
  auto size = pool->index.entry_of(volume).size;
  if (bytes > size) return grow_files(pool, volume, bytes);
  if (bytes + pool->store->abilities().size_step > size) return {};
  std::lock_guard lock{volume->attaching};
  if (volume->users == 0 && !TRY(is_mounted_elsewhere(*pool, volume))) return shrink_files(pool, volume, bytes);
  return fail(fault::in_use, "A volume on a block device cannot shrink while it is in use; stop its instances");
}

} // namespace

outcome<void> managed_driver::create_volume(const volume_id& id, const volume_request& request) {
  auto fill = [&](new_volume& into) -> outcome<void> {
    if (id.kind == "virtual-machines" || id.kind == "disks") return into.create_disk(request.size).map([](auto&&) {});
    return make_root(into.directory(), id);
  };
  return fill_volume(id, fill, request);
}

outcome<new_volume_ptr> managed_driver::begin_volume(const volume_id& id, const volume_request& request) {
  if (TRY(pool_->index.is_made(id))) return nullptr;
  return begin_managed(pool_, id, request);
}

outcome<void> managed_driver::clone_volume(const volume_id& source, const volume_id& target,
                                           const volume_request& request) {
  TRY(check_volume_id(source));
  if (TRY(pool_->index.is_made(target))) return {};
  auto from = TRY(pool_->index.require(source));
  auto entry = pool_->index.entry_of(from);
  TRY(check_clone(source, !entry.disk.empty(), target));
  if (source.kind == "images" && !entry.is_frozen)
    return fail(fault::wrong_state, "The image volume " + source.name + " is not complete");
  return clone_managed(pool_, from, target, request);
}

outcome<void> managed_driver::seal_volume(const volume_id& id) {
  TRY(check_volume_id(id));
  if (id.kind != "images" && id.kind != "snapshots")
    return fail(fault::invalid, "Only the volume of an image or a snapshot can be sealed");
  auto volume = TRY(pool_->index.require(id));
  auto entry = pool_->index.entry_of(volume);
  if (entry.is_frozen) return {};
  {
    std::lock_guard lock{volume->attaching};
    TRY(flush_volume(*volume));
    if (volume->users > 0) return fail(fault::in_use, "The storage volume " + id.name + " is still being written");
    detach_volume(*pool_, *volume);
    // Where unused blocks take space, an image keeps only those that it needs.
    if (!pool_->store->abilities().is_sparse && entry.disk.empty()) TRY(shrink_files(pool_, volume, 0));
  }
  return freeze_volume(pool_, volume);
}

bool managed_driver::is_sealed(const volume_id& id) {
  auto volume = id.kind == "images" ? pool_->index.find(id).value_or(nullptr) : nullptr;
  return volume && pool_->index.entry_of(volume).is_frozen;
}

outcome<void> managed_driver::rename_volume(const volume_id& from, const volume_id& to) {
  TRY(pool_->index.rename(from, to));
  if (auto volume = TRY(pool_->index.find(to))) relink_volume(*pool_, volume);
  return {};
}

outcome<void> managed_driver::destroy_volume(const volume_id& id) {
  auto volume = TRY(pool_->index.find(id));
  if (!volume) return {};
  TRY(pool_->index.hide(volume, id));
  relink_volume(*pool_, volume);
  return {};
}

void managed_driver::pass_on_settings(const volume_id& id, const volume_id& by) {
  auto former = pool_->index.peek(id), next = pool_->index.peek(by);
  if (!former || !next) return;
  auto from = pool_->index.entry_of(former), to = pool_->index.entry_of(next);
  for (auto part : {&volume_entry::files, &volume_entry::disk}) {
    if ((from.*part).empty() || (to.*part).empty()) continue;
    auto done = pool_->store->pass_on_settings(
        {.handle = to.*part, .source = from.*part, .bytes = from.size, .options = from.options});
    if (!done)
      pool_->set_late_failure("The volume " + id.name + " has lost settings in a restore: " + done.error().message);
  }
}

std::string managed_driver::maker_of(const volume_id& id) const {
  auto volume = pool_->index.find(id);
  if (!volume) return std::string{volume.error().code == fault::invalid ? "" : anybody};
  if (!*volume) return {};
  auto maker = pool_->index.entry_of(*volume).maker;
  return maker.empty() ? std::string{nobody} : maker;
}

outcome<root_mount> managed_driver::use(const volume_id& id) {
  return use_volume(pool_, TRY(pool_->index.require(id)));
}

outcome<root_mount> managed_driver::use_copy(const volume_id& id) {
  auto volume = TRY(pool_->index.require(id));
  return use_volume(pool_, pool_->index.entry_of(volume).is_frozen ? volume : TRY(temporary_snapshot(pool_, volume)));
}

outcome<void> managed_driver::release_volume(const volume_id& id) {
  auto volume = TRY(pool_->index.require(id));
  std::lock_guard lock{volume->attaching};
  if (volume->users > 0) return fail(fault::busy, "The storage volume " + id.name + " is still in use; try again");
  TRY(flush_volume(*volume));
  detach_volume(*pool_, *volume);
  return {};
}

outcome<root_mount> managed_driver::use_from(const std::vector<std::string>& holders, const volume_id& id) {
  TRY(pool_->index.require_loaded());
  return use_foreign_volume(pool_, TRY(pool_->store->shared()->entry_at(holders, id)));
}

outcome<void> managed_driver::destroy_twin(const std::string& holder, const std::string& keeper, const volume_id& id) {
  auto taken = TRY(pool_->store->shared()->take_twin(holder, keeper, id));
  return taken ? pool_->index.catch_up(*taken) : outcome<void>{};
}

outcome<void> managed_driver::limit_volume(const volume_id& id, uint64_t bytes) {
  auto volume = TRY(pool_->index.require(id));
  auto entry = pool_->index.entry_of(volume);
  if (entry.is_frozen) return {};
  if (!entry.disk.empty()) return bytes == 0 ? outcome<void>{} : resize_disk(*pool_, volume, bytes);
  if (!entry.file_system.empty())
    return resize_files(pool_, volume, bytes > 0 ? bytes : std::max(entry.size, default_block_size(*pool_)));
  if (bytes == entry.size) return {};
  TRY(pool_->store->resize({.handle = entry.files, .bytes = bytes, .options = entry.options}));
  return pool_->index.update(volume, [&](volume_entry& now) { now.size = bytes; });
}

outcome<void> managed_driver::configure_volume(const volume_id& id, const config_map& options) {
  auto volume = TRY(pool_->index.require(id));
  auto entry = pool_->index.entry_of(volume);
  bool is_block = !entry.disk.empty() || !entry.file_system.empty();
  auto wanted = options;
  wanted.insert(entry.options.begin(), entry.options.end());
  std::erase_if(wanted, [](auto& each) { return each.second.empty(); });
  for (std::string key : {"block.filesystem", "zfs.block_mode", "zfs.blocksize", "lvm.stripes", "lvm.stripes.size"}) {
    if (key == "zfs.blocksize" && !is_block) continue;
    if (wanted.contains(key) && wanted[key] != get(entry.options, key))
      return fail(fault::invalid, "The config key " + key + " of a volume cannot be changed");
    if (entry.options.contains(key)) wanted[key] = entry.options[key];
  }
  if (wanted == entry.options) return {};
  auto& handle = entry.disk.empty() ? entry.files : entry.disk;
  auto bytes = is_block ? TRY(pool_->store->size_of(handle)) : entry.size;
  TRY(pool_->store->resize({.handle = handle, .is_block = is_block, .bytes = bytes, .options = wanted}));
  return pool_->index.update(volume, [&](volume_entry& now) { now.options = wanted; });
}

// The dataset first gets its final name, which programs in the container may store.
outcome<std::string> managed_driver::delegate_volume(const volume_id& id) {
  if (pool_->store->shared()) return {}; // the volume may be another member's
  auto volume = TRY(pool_->index.require(id));
  auto entry = pool_->index.entry_of(volume);
  if (!is_true(get(entry.options, "zfs.delegate"))) return {};
  static_cast<void>(tidy_pool(*pool_, true)); // the pool reports volumes that cannot be removed
  std::lock_guard no_renames{pool_->tidying};
  volume->is_delegated = true;
  return pool_->store->delegate(
      {.handle = entry.files, .is_block = !entry.file_system.empty(), .options = entry.options});
}

outcome<void> managed_driver::check_exportable(const volume_id& id) {
  return check_childless(*pool_, pool_->index.entry_of(TRY(pool_->index.require(id))));
}

outcome<void> managed_driver::reserve_files(const volume_id& id, uint64_t bytes) {
  auto volume = TRY(pool_->index.require(id));
  auto entry = pool_->index.entry_of(volume);
  if (entry.file_system.empty()) return {};
  auto root = TRY(use_volume(pool_, volume));
  auto facts = TRY(space_at(root.path));
  uint64_t free = uint64_t{facts.f_bavail} * facts.f_frsize, needed = bytes + bytes / 8;
  return free >= needed ? outcome<void>{} : grow_files(pool_, volume, entry.size + needed - free);
}

void managed_driver::title_snapshot(const volume_id& id, const volume_id& owner, const std::string& name) {
  if (auto volume = pool_->index.find(id).value_or(nullptr))
    pool_->index.set_title(volume, {owner.kind == "disks" ? "custom" : owner.kind, owner.name, name});
}

outcome<uint64_t> managed_driver::usage(const volume_id& id) {
  auto volume = TRY(pool_->index.require(id));
  auto entry = pool_->index.entry_of(volume);
  if (entry.disk.empty() && !entry.file_system.empty()) return bytes_used_at(TRY(use_volume(pool_, volume)).path);
  return pool_->store->usage(entry.disk.empty() ? entry.files : entry.disk, usage_of::contents);
}

std::optional<uint64_t> managed_driver::quick_usage(const volume_id& id) {
  if (!pool_->store->is_responsive()) return std::nullopt;
  auto volume = pool_->index.peek(id);
  if (!volume) return std::nullopt;
  auto entry = pool_->index.entry_of(volume);
  std::unique_lock lock{volume->attaching, std::try_to_lock};
  bool is_mounted = lock && volume->attached && entry.disk.empty() && !entry.file_system.empty() && !entry.is_frozen;
  if (!is_mounted && lock) lock.unlock();
  auto used = is_mounted ? bytes_used_at(volume->attached->path)
                         : pool_->store->usage(entry.disk.empty() ? entry.files : entry.disk, usage_of::quickly);
  return used ? std::optional{*used} : std::nullopt;
}

} // namespace troupe
