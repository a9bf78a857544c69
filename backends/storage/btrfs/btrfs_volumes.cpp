#include "backends/storage/btrfs/btrfs_driver.hpp"
#include "backends/storage/btrfs/btrfs_quota.hpp"
#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/volume_tree.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <sys/stat.h>

namespace troupe {

outcome<std::vector<volume_id>> btrfs_driver::list() { return layout_.list(); }

outcome<staged_volume> btrfs_driver::stage_subvolume() const {
  auto staged = layout_.stage();
  if (!staged) return staged;
  if (auto made = make_subvolume(staged->path); !made) return tl::unexpected{made.error()};
  if (chmod(staged->path.c_str(), 0700) != 0) return fail_errno(errno, "Cannot set the mode of " + staged->path);
  return staged;
}

outcome<void> btrfs_driver::add_empty(const volume_id& id) const {
  auto staged = TRY(stage_subvolume());
  TRY(make_root(staged.path, id));
  return layout_.publish(std::move(staged), id);
}

outcome<void> btrfs_driver::create_volume(const volume_id& id, const volume_request&) {
  if (TRY(layout_.is_made(id))) return {};
  if (id.kind != "containers") {
    TRY(add_empty(id));
    return id.kind == "images" ? outcome<void>{} : layout_.sync(id); // they are when they are sealed
  }
  return redo_.record([&]() -> outcome<redo_log::entry> {
    TRY(add_empty(id));
    return redo_log::entry{"create", id.kind, id.name, id.maker};
  });
}

// A snapshot of the base shares its data at once, but would bring along subvolumes that a sender cannot change.
outcome<staged_volume> btrfs_driver::stage_from(const volume_id& base) {
  auto from = TRY(use(base));
  auto volume = TRY(open_directory(from.path));
  bool is_plain = !has_nested_subvolumes(volume.get());
  auto staged = TRY(is_plain ? layout_.stage() : stage_subvolume());
  TRY(is_plain ? make_snapshot(volume.get(), staged.path) : copy_files(from, staged.path, nested_subvolumes::flatten));
  TRY(remove_limit(TRY(open_directory(staged.path)).get())); // like any new volume, it is limited once it is filled
  return staged;
}

outcome<new_volume_ptr> btrfs_driver::begin_volume(const volume_id& id, const volume_request& request) {
  if (TRY(layout_.is_made(id))) return nullptr;
  auto staged = TRY(request.base ? stage_from(*request.base) : stage_subvolume());
  return staged_directory(std::move(staged), id, [this, id](auto made) { return publish(std::move(made), id); });
}

outcome<void> btrfs_driver::publish(staged_volume staged, const volume_id& id) const {
  if (auto published = layout_.publish(std::move(staged), id); !published) return published;
  if (!is_snapshot_volume(id)) return layout_.sync(id);
  // After the publishing: a read-only subvolume cannot move. This brings all that was before it to the disk.
  auto made = open_directory(layout_.path(id));
  if (!made) return tl::unexpected{made.error()};
  if (!set_read_only(made->get(), true)) return fail_errno(errno, "Cannot seal the volume " + layout_.path(id));
  return {};
}

// A btrfs snapshot is on the disk with its name when it is created: one commit, where staging takes two. If a crash
// loses its mark, it counts as unmarked. False: the source has nested subvolumes, which are copied one by one.
outcome<bool> btrfs_driver::clone_in_place(int source, const volume_id& target) const {
  if (has_nested_subvolumes(source)) return false;
  auto path = layout_.path(target);
  if (auto made = make_flat_snapshot(source, path, is_snapshot_volume(target)); !made) {
    if (made.error().code == fault::already_exists && layout_.is_made(target).value_or(false)) return true;
    return tl::unexpected{made.error()};
  }
  bool is_complete = !has_nested_subvolumes(source); // the guest may have created one meanwhile
  auto marked = is_complete && !is_snapshot_volume(target) ? layout_.mark(path, target.maker) : outcome<void>{};
  if (is_complete && marked) return true;
  TRY(discard({target.kind, target.name, layout_.maker_of(target)}));
  return marked.map([] { return false; });
}

outcome<void> btrfs_driver::clone_volume(const volume_id& source, const volume_id& target, const volume_request&) {
  auto from = layout_.exists(source), to = layout_.is_made(target);
  if (!from) return tl::unexpected{from.error()};
  if (!to) return tl::unexpected{to.error()};
  if (*to) return {};
  if (!*from) return fail(fault::not_found, "The storage volume " + layout_.path(source) + " does not exist");
  if (auto alike = check_clone(source, has_root_disk(layout_.path(source)), target); !alike) return alike;
  if (source.kind == "images" && !is_sealed(source))
    return fail(fault::wrong_state, "The image volume " + layout_.path(source) + " is not complete");
  auto volume = open_directory(layout_.path(source));
  if (!volume) return tl::unexpected{volume.error()};
  bool hides_mark = source.kind == "images" ? !is_snapshot_volume(target) : layout_.bind_mark(layout_.path(source));
  if (hides_mark && TRY(clone_in_place(volume->get(), target))) return {};
  auto staged = layout_.stage();
  if (!staged) return tl::unexpected{staged.error()};
  if (auto made = make_snapshot(volume->get(), staged->path); !made) return made;
  return publish(std::move(*staged), target);
}

outcome<void> btrfs_driver::seal_volume(const volume_id& id) {
  if (auto sealable = check_sealable(layout_, id); !sealable) return sealable;
  if (is_sealed(id)) return {};
  if (auto synced = sync_volume(layout_.path(id), id); !synced) return synced;
  auto volume = open_directory(layout_.path(id));
  if (!volume) return tl::unexpected{volume.error()};
  if (!set_read_only(volume->get(), true)) return fail_errno(errno, "Cannot seal the volume " + layout_.path(id));
  return {};
}

bool btrfs_driver::is_sealed(const volume_id& id) {
  if (id.kind != "images" || !layout_.check(id)) return false;
  auto volume = open_directory(layout_.path(id));
  return volume && is_subvolume(volume->get()) && is_read_only(volume->get());
}

outcome<void> btrfs_driver::checkpoint() { return redo_.checkpoint(); }

// A logged creation would be repeated after its volume has lost that name.
outcome<void> btrfs_driver::prepare_to_free(const volume_id& id) {
  return redo_.has_entry({"create", id.kind, id.name}) ? checkpoint() : outcome<void>{};
}

outcome<void> btrfs_driver::rename_volume(const volume_id& from, const volume_id& to) {
  TRY(prepare_to_free(from));
  TRY(layout_.rename(from, to));
  return layout_.sync(to);
}

// A read-only subvolume cannot move to another directory, and making it writable takes a commit.
outcome<void> btrfs_driver::discard(const volume_id& id) const {
  auto volume = open_directory(layout_.path(id));
  if (volume && is_subvolume(volume->get()) && is_read_only(volume->get())) {
    auto parent = TRY(open_directory(place_.directory + '/' + id.kind));
    if (!has_nested_subvolumes(volume->get()) && delete_subvolume(parent.get(), id.name.c_str(), volume->get()))
      return {};
    if (!set_read_only(volume->get(), false)) return fail_errno(errno, "Cannot unseal the volume " + layout_.path(id));
  }
  return layout_.discard(id).map([](auto&&) {});
}

outcome<void> btrfs_driver::destroy_volume(const volume_id& id) {
  TRY(prepare_to_free(id));
  bool is_logged = true;
  TRY(redo_.record([&]() -> outcome<redo_log::entry> {
    auto is_ours = layout_.is_made(id);
    if ((!is_ours && is_ours.error().code == fault::already_exists) || !TRY(is_ours)) return redo_log::entry{};
    auto uuid = subvolume_uuid(layout_.path(id));
    TRY(discard(id));
    is_logged = !uuid.empty(); // else an administrator has put a plain directory there
    return is_logged ? redo_log::entry{"destroy", id.kind, id.name, uuid} : redo_log::entry{};
  }));
  return is_logged ? outcome<void>{} : layout_.sync(id);
}

outcome<void> btrfs_driver::swap_in(const volume_id& id, const volume_id& by) const {
  TRY(discard({id.kind, id.name}));
  return layout_.rename(by, id);
}

outcome<void> btrfs_driver::replace_volume(const volume_id& id, const volume_id& by) {
  TRY(layout_.check(id).and_then([&] { return layout_.check(by); }));
  auto uuid = subvolume_uuid(layout_.path(by));
  if (uuid.empty()) return storage_driver::replace_volume(id, by);
  TRY(prepare_to_free(id).and_then([&] { return prepare_to_free(by); }));
  return redo_.record([&]() -> outcome<redo_log::entry> {
    TRY(swap_in(id, by));
    return redo_log::entry{"replace", by.kind, by.name, uuid, id.name, id.maker};
  });
}

// The entries: create KIND NAME MAKER; destroy KIND NAME UUID; replace KIND NAME UUID NEW_NAME MAKER.
outcome<void> btrfs_driver::redo(const redo_log::entry& change) const {
  auto is = [&](std::string_view action, size_t fields) { return change.size() == fields && change[0] == action; };
  if (!is("create", 4) && !is("destroy", 4) && !is("replace", 6))
    return fail(fault::corrupt, "The redo log of storage pool " + place_.name + " has an unknown entry");
  volume_id id{change[1], change[2]};
  if (TRY(layout_.exists(id))) {
    if (is("create", 4) || subvolume_uuid(layout_.path(id)) != change[3]) return {};
    return is("destroy", 4) ? discard(id) : swap_in({id.kind, change[4], change[5]}, id);
  }
  return is("create", 4) ? add_empty({id.kind, id.name, change[3]}) : outcome<void>{};
}

outcome<void> btrfs_driver::empty_trash() {
  if (auto made = layout_.require_made(); !made) return made;
  return empty_pool_trash(layout_);
}

std::string btrfs_driver::maker_of(const volume_id& id) const { return layout_.maker_of(id); }

namespace {

// In the pool's .incomplete, so that the pool sweeps it should we die first.
struct sealed_copy {
  staged_volume place;

  explicit sealed_copy(staged_volume at) : place{std::move(at)} {}
  ~sealed_copy() {
    auto slash = place.path.rfind('/');
    auto above = open_directory(place.path.substr(0, slash)), copy = open_directory(place.path);
    if (!above || !copy) return;
    set_read_only(copy->get(), false);
    delete_subvolume(above->get(), place.path.c_str() + slash + 1, copy->get());
  }
};

} // namespace

outcome<root_mount> btrfs_driver::use(const volume_id& id) { return lend_directory(layout_, id); }

outcome<root_mount> btrfs_driver::use_copy(const volume_id& id) {
  auto lent = use(id);
  if (!lent) return lent;
  auto source = open_directory(lent->path);
  auto staged = layout_.stage();
  if (!source) return tl::unexpected{source.error()};
  if (!staged) return tl::unexpected{staged.error()};
  auto copy = std::make_shared<sealed_copy>(std::move(*staged));
  auto& path = copy->place.path;
  if (auto made = make_snapshot(source->get(), path); !made) return tl::unexpected{made.error()};
  auto made = open_directory(path);
  if (!made) return tl::unexpected{made.error()};
  if (!set_read_only(made->get(), true)) return fail_errno(errno, "Cannot seal " + path);
  root_mount out;
  out.path = out.folder = path;
  if (!lent->disk.empty()) out.disk = path + '/' + root_disk_name;
  out.loan = std::move(copy);
  return out;
}

outcome<void> btrfs_driver::limit_volume(const volume_id& id, uint64_t bytes) {
  if (auto good = layout_.check(id); !good) return good;
  if (auto volume = layout_.path(id); is_disk(id, volume)) return grow_disk(id, volume, bytes);
  auto volume = open_directory(layout_.path(id));
  if (!volume) return tl::unexpected{volume.error()};
  return limit_subvolume(volume->get(), bytes).and_then([&] { return sync_limit(volume->get(), id); });
}

std::optional<uint64_t> btrfs_driver::quick_usage(const volume_id& id) {
  if (!layout_.check(id)) return std::nullopt;
  auto volume = open_directory(layout_.path(id));
  return volume ? subvolume_usage(volume->get()) : std::nullopt;
}

outcome<uint64_t> btrfs_driver::usage(const volume_id& id) {
  if (auto known = quick_usage(id)) return *known;
  return volume_usage(layout_, id);
}

} // namespace troupe
