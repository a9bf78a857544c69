#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/managed/managed_pool.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/volume_tree.hpp"
#include "backends/transfer/received_volume.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace troupe {
namespace {

// A clone cannot differ from its source in these.
constexpr std::string_view layout_keys[] = {"block.filesystem", "zfs.block_mode", "zfs.blocksize", "lvm.stripes",
                                            "lvm.stripes.size"};

uint64_t with_headroom(uint64_t bytes) { return bytes + bytes / 4 + (128 << 20); }

std::string lxd_kind_of(const volume_id& id, bool is_vm) {
  if (id.kind == "snapshots" || id.kind == hidden_kind) return is_vm ? "virtual-machines" : "containers";
  return id.kind == "disks" ? "custom" : id.kind;
}

part_name first_name(const volume_id& id, const volume_entry& entry) {
  bool is_unnamed = is_snapshot_volume(id) || id.kind == hidden_kind;
  return {lxd_kind_of(id, !entry.disk.empty()), is_unnamed ? "" : id.name, "", entry.is_iso};
}

// The parts of `to`, each derived from the same part of `from`.
std::vector<part_request> derived_parts(const volume_entry& from, const volume_entry& to, const part_name& name) {
  std::vector<part_request> out;
  bool is_block = !to.file_system.empty();
  if (!to.files.empty()) out.push_back({to.files, name, from.files, is_block, is_block ? 0 : to.size, to.options});
  if (!to.disk.empty()) out.push_back({to.disk, name, from.disk, true, 0, to.options});
  return out;
}

outcome<void> snapshot_into(managed_pool& pool, const held_volume& source, const volume_entry& to,
                            const part_name& name) {
  std::lock_guard lock{source->attaching};
  auto from = pool.index.entry_of(source);
  bool is_cached_above = !from.file_system.empty() || !from.disk.empty();
  if (is_cached_above && !from.is_frozen) TRY(flush_volume(*source));
  return pool.store->snapshot_parts(derived_parts(from, to, name));
}

outcome<void> clone_into(const managed_pool_ptr& pool, const held_volume& source, const volume_entry& to,
                         const part_name& name) {
  bool needs_snapshot = pool->store->abilities().shares_snapshots && !pool->index.entry_of(source).is_frozen;
  auto origin = needs_snapshot ? TRY(temporary_snapshot(pool, source)) : source;
  std::unique_lock lock{origin->attaching, std::defer_lock};
  if (!pool->index.entry_of(origin).is_frozen) {
    lock.lock();
    TRY(flush_volume(*origin));
  }
  for (auto& part : derived_parts(pool->index.entry_of(origin), to, name)) TRY(pool->store->clone_part(part));
  return {};
}

/// Its parts are listed in a hidden entry from before they exist, so that a crash leaks none.
class new_managed_volume final : public new_volume {
public:
  new_managed_volume(managed_pool_ptr pool, volume_id id) : pool_{std::move(pool)}, id_{std::move(id)} {}
  new_managed_volume(const new_managed_volume&) = delete;
  ~new_managed_volume() override { detach(); }

  outcome<void> start_empty(volume_entry entry, bool has_files) {
    if (has_files) entry.files = entry.key;
    staged_ = TRY(pool_->index.add_hidden(entry));
    if (!has_files) return {};
    bool is_block = !entry.file_system.empty();
    TRY(pool_->store->create_part({entry.files, first_name(id_, entry), "", is_block, entry.size, entry.options}));
    if (is_block) TRY(format(entry));
    TRY(attach());
    if (is_block) rmdir((directory_ + "/lost+found").c_str());
    if (chmod(directory_.c_str(), 0700) == 0) return {};
    return fail_errno(errno, "Cannot set the mode of " + directory_);
  }

  outcome<void> start_as_clone(const held_volume& source, volume_entry entry) {
    auto idmap = std::exchange(entry.idmap, std::nullopt);
    staged_ = TRY(pool_->index.add_hidden(entry));
    TRY(clone_into(pool_, source, entry, first_name(id_, entry)));
    TRY(attach());
    if (!idmap || entry.files.empty()) return {};
    auto kind = id_.kind == "custom" ? backup_kind::volume
                : entry.disk.empty() ? backup_kind::container
                                     : backup_kind::machine;
    return settle_received(directory_, kind, *idmap).map([](auto&&) {});
  }

  const std::string& directory() const override { return directory_; }
  const held_volume& staged() const { return staged_; }
  void share_disk(std::string handle) { shared_disk_ = std::move(handle); }

  outcome<unique_fd> create_disk(uint64_t bytes) override {
    auto entry = pool_->index.entry_of(staged_);
    if (!entry.disk.empty()) return fail(fault::invalid, "The volume has a disk already");
    entry.disk = entry.key + std::string{disk_suffix};
    TRY(pool_->index.update(staged_, [&](auto& now) { now.disk = entry.disk; }));
    TRY(pool_->store->create_part(
        {entry.disk, first_name(id_, entry), "", true, std::max<uint64_t>(bytes, 1), entry.options}));
    std::lock_guard lock{staged_->attaching};
    staged_->disk = TRY(pool_->store->attach(entry.disk));
    return open_path(staged_->disk->source, O_RDWR);
  }

  /// Everything is on the disk afterwards, and nothing is attached.
  outcome<void> finish() {
    if (!directory_.empty()) TRY(sync_volume(directory_, id_));
    if (staged_->disk && fsync(staged_->disk->device.get()) != 0) return fail_errno(errno, "Cannot write the disk");
    detach();
    return {};
  }

  outcome<void> publish() override {
    TRY(finish());
    if (is_snapshot_volume(id_)) TRY(freeze_volume(pool_, staged_));
    auto entry = pool_->index.entry_of(staged_);
    entry.key = make_uuid_v4();
    entry.others.clear(); // they go with the hidden entry
    if (!shared_disk_.empty()) entry.disk = shared_disk_;
    auto added = pool_->index.add(id_, std::move(entry));
    staged_.reset();
    if (!added && added.error().code == fault::already_exists && pool_->index.is_made(id_).value_or(false)) return {};
    return added.map([](auto&&) {});
  }

private:
  outcome<void> format(const volume_entry& entry) {
    auto part = TRY(pool_->store->attach(entry.files));
    auto formatted = lock_for_change(pool_->place).and_then([&](const unique_fd& lock) {
      return create_file_system(entry.file_system, part.source, pool_->store->abilities().is_sparse, lock.get());
    });
    staged_->files = std::move(part);
    return formatted;
  }

  outcome<void> attach() {
    std::lock_guard lock{staged_->attaching};
    directory_ = TRY(attach_volume(*pool_, staged_)).path;
    return {};
  }

  void detach() {
    if (!staged_) return;
    std::lock_guard lock{staged_->attaching};
    detach_volume(*pool_, *staged_);
  }

  const managed_pool_ptr pool_;
  const volume_id id_;
  held_volume staged_;
  std::string directory_, shared_disk_;
};
using staged_ptr = std::unique_ptr<new_managed_volume>;

// `options` are complete.
outcome<staged_ptr> begin_empty(const managed_pool_ptr& pool, const volume_id& id, const volume_request& request) {
  volume_entry entry{.key = make_uuid_v4(), .options = request.options, .is_iso = request.is_iso};
  bool is_vm = request.is_vm || id.kind == "virtual-machines";
  auto layout = entry.options;
  if (is_vm) layout.erase("zfs.block_mode");
  if (id.kind != "disks" && pool->store->needs_block(layout)) {
    entry.file_system = is_vm ? "ext4" : get(entry.options, "block.filesystem", "ext4");
    auto usual = is_vm ? pool->store->abilities().vm_files_bytes : default_block_size(*pool);
    entry.size = request.size > 0 && !is_vm ? request.size
                                            : std::max(usual, request.content ? with_headroom(request.content) : 0);
    if (auto least = least_size_of(entry.file_system); entry.size < least)
      return fail(fault::invalid,
                  "A volume with " + entry.file_system + " needs a size of at least " + size_text(least));
  }
  auto volume = std::make_unique<new_managed_volume>(pool, id);
  if (!request.disk_holder.empty())
    volume->share_disk(TRY(pool->store->shared()->entry_at({request.disk_holder}, id)).disk);
  TRY(volume->start_empty(std::move(entry), id.kind != "disks"));
  return volume;
}

// Whether a writable clone of `from` can have these options and that size.
bool can_clone(const managed_pool& pool, const volume_entry& from, const volume_request& request) {
  auto abilities = pool.store->abilities();
  bool is_smaller = !from.file_system.empty() && from.disk.empty() && request.size > 0 &&
                    request.size + abilities.size_step <= from.size;
  return abilities.clones && !is_smaller && std::ranges::all_of(layout_keys, [&](auto key) {
           return get(from.options, key) == get(request.options, key);
         });
}

// A copy keeps the size of its source. That of an image gets the default.
outcome<staged_ptr> begin_copy(const managed_pool_ptr& pool, const held_volume& source, const volume_id& target,
                               volume_request request) {
  auto from = pool->index.entry_of(source);
  bool is_image = pool->index.id_of(source).kind == "images";
  TRY(check_childless(*pool, from));
  request.is_vm = !from.disk.empty();
  request.is_iso = from.is_iso;
  if (request.size == 0 && !is_image && !from.file_system.empty()) request.size = from.size;
  auto still = from.is_frozen ? source : TRY(temporary_snapshot(pool, source));
  auto root = TRY(use_volume(pool, still));
  if (struct statvfs facts{}; statvfs(root.path.c_str(), &facts) == 0)
    request.content = uint64_t{facts.f_blocks - facts.f_bfree} * facts.f_frsize;
  auto volume = TRY(begin_empty(pool, target, request));
  TRY(copy_contents(root, *volume));
  TRY(pass_on_idmap(root, *volume, target));
  return volume;
}

// The entry comes first, so that one sync and one call of the store are all it takes.
outcome<void> add_derived(const managed_pool_ptr& pool, const volume_id& target, volume_entry entry,
                          const part_name& title, const std::function<outcome<void>(const volume_entry&)>& derive) {
  entry.is_pending = true;
  auto volume = TRY(pool->index.add(target, entry));
  if (!title.snapshot.empty()) pool->index.set_title(volume, title);
  auto made = derive(entry).and_then([&] { return pool->index.confirm(volume); });
  if (!made) static_cast<void>(pool->index.hide(volume));
  return made;
}

outcome<void> take_snapshot(const managed_pool_ptr& pool, const held_volume& source, const volume_id& target,
                            const volume_request& request) {
  auto from = pool->index.entry_of(source);
  if (from.is_frozen && pool->store->abilities().shares_snapshots) {
    from.key = make_uuid_v4();
    from.others.clear();
    return pool->index.add(target, std::move(from), !request.is_followed).map([](auto&&) {});
  }
  auto entry = entry_like(from);
  entry.is_frozen = true;
  auto title = first_name(pool->index.id_of(source), from);
  title.snapshot = title.name.empty() ? "" : request.snapshot;
  if (title.snapshot.empty()) title.name.clear();
  return add_derived(pool, target, entry, title, [&](auto& to) { return snapshot_into(*pool, source, to, title); });
}

} // namespace

volume_entry entry_like(const volume_entry& like) {
  auto out = like;
  out.key = make_uuid_v4();
  if (!out.files.empty()) out.files = out.key;
  if (!out.disk.empty()) out.disk = out.key + std::string{disk_suffix};
  out.others.clear();
  out.origin.clear();
  out.is_frozen = out.is_pending = out.has_foreign_name = false;
  out.needs_uuid = out.file_system == "btrfs";
  return out;
}

uint64_t default_block_size(const managed_pool& pool) {
  return parse_size(get(pool.config(), "volume.size")).value_or(uint64_t{10} << 30); // as in LXD
}

config_map options_with_defaults(const managed_pool& pool, const config_map& own) {
  constexpr std::string_view prefix = "volume.";
  auto out = own;
  for (auto& [key, value] : pool.config())
    if (matches_key("volume.block.* volume.lvm.* volume.zfs.*", key)) out.emplace(key.substr(prefix.size()), value);
  return out;
}

outcome<void> check_childless(managed_pool& pool, const volume_entry& entry) {
  if (entry.files.empty() || !TRY(pool.store->has_children(entry.files))) return {};
  return fail(fault::unsupported,
              "The volume or one of its snapshots has datasets below it (zfs.delegate), which can only be copied "
              "within their storage pool");
}

outcome<held_volume> temporary_snapshot(const managed_pool_ptr& pool, const held_volume& source) {
  auto entry = entry_like(pool->index.entry_of(source));
  entry.is_frozen = true;
  auto copy = TRY(pool->index.add_hidden(entry));
  TRY(snapshot_into(*pool, source, entry, first_name({hidden_kind, ""}, entry)));
  return copy;
}

outcome<void> freeze_volume(const managed_pool_ptr& pool, const held_volume& volume) {
  auto from = pool->index.entry_of(volume);
  auto frozen = from;
  if (pool->store->abilities().shares_snapshots) {
    auto snapshot = TRY(temporary_snapshot(pool, volume));
    frozen = pool->index.entry_of(snapshot);
    frozen.others = from.parts();
    return pool->index.update(volume, [&](volume_entry& now) {
      frozen.key = now.key;
      frozen.maker = now.maker;
      now = frozen;
    });
  }
  return pool->index.update(volume, [](volume_entry& now) { now.is_frozen = true; });
}

outcome<new_volume_ptr> begin_managed(const managed_pool_ptr& pool, const volume_id& id, const volume_request& wanted) {
  auto request = wanted;
  request.options = options_with_defaults(*pool, wanted.options);
  if (!request.base) return TRY(begin_empty(pool, id, request));
  auto base = TRY(pool->index.require(*request.base));
  auto from = pool->index.entry_of(base);
  request.options = from.options;
  if (!can_clone(*pool, from, request) || (!from.file_system.empty() && request.size > from.size))
    return TRY(begin_copy(pool, base, id, request));
  auto entry = entry_like(from);
  if (entry.file_system.empty()) entry.size = 0; // limits are set after the data
  auto volume = std::make_unique<new_managed_volume>(pool, id);
  TRY(volume->start_as_clone(base, std::move(entry)));
  return volume;
}

outcome<void> clone_managed(const managed_pool_ptr& pool, const held_volume& source, const volume_id& target,
                            const volume_request& wanted) {
  auto from = pool->index.entry_of(source);
  bool is_image = pool->index.id_of(source).kind == "images";
  auto request = wanted;
  if (is_image)
    request.options = options_with_defaults(*pool, wanted.options);
  else
    request.options.insert(from.options.begin(), from.options.end());
  auto config = pool->config();
  auto clone_copy = get(config, "zfs.clone_copy", get(config, "ceph.rbd.clone_copy", "true"));
  bool must_copy = !is_image && !request.replaces && !is_true(clone_copy) && check_childless(*pool, from);
  if (is_snapshot_volume(target) && (!from.is_frozen || (pool->store->abilities().clones && !must_copy)))
    return take_snapshot(pool, source, target, request);
  if (must_copy || !can_clone(*pool, from, request)) return TRY(begin_copy(pool, source, target, request))->publish();
  auto entry = entry_like(from);
  entry.options = request.options;
  if (entry.file_system.empty()) entry.size = entry.disk.empty() ? request.size : 0;
  if (entry.size == 0 && target.kind == "containers")
    entry.size = parse_size(get(pool->config(), "volume.size")).value_or(0);
  if (from.idmap) { // the clone has to record that itself
    new_managed_volume volume{pool, target};
    TRY(volume.start_as_clone(source, std::move(entry)));
    return volume.publish();
  }
  return add_derived(pool, target, entry, {},
                     [&](auto& to) { return clone_into(pool, source, to, first_name(target, to)); });
}

outcome<void> shrink_files(const managed_pool_ptr& pool, const held_volume& volume, uint64_t bytes) {
  auto id = pool->index.id_of(volume);
  auto from = pool->index.entry_of(volume);
  auto root = TRY(attach_volume(*pool, volume));
  auto copy = [&]() -> outcome<staged_ptr> {
    struct statvfs facts {};
    if (statvfs(root.path.c_str(), &facts) != 0) return fail_errno(errno, "Cannot get the usage of " + root.path);
    auto used = uint64_t{facts.f_blocks - facts.f_bfree} * facts.f_frsize;
    if (bytes == 0) bytes = std::max(with_headroom(used), least_size_of(from.file_system));
    if (used >= bytes) return fail(fault::invalid, "The volume holds more than " + size_text(bytes));
    auto smaller = TRY(begin_empty(pool, id, {.size = bytes, .options = from.options}));
    TRY(copy_files(root, smaller->directory(), nested_subvolumes::keep));
    TRY(smaller->finish());
    return smaller;
  }();
  detach_volume(*pool, *volume);
  auto staged = TRY(std::move(copy));
  // The hidden entry lists both parts, and so deletes the one that the volume does not end up with.
  TRY(pool->index.update(staged->staged(), [&](volume_entry& now) { now.others = {from.files}; }));
  auto smaller = pool->index.entry_of(staged->staged());
  return pool->index.update(volume, [&](volume_entry& now) {
    now.files = smaller.files;
    now.size = smaller.size;
    now.needs_uuid = false;
  });
}

} // namespace troupe
