#include "backends/storage/dir/dir_driver.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/dir/overlay_probe.hpp"
#include "backends/storage/dir/project_quota.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/overlay_marks.hpp"
#include "backends/storage/partial_volume.hpp"
#include "backends/storage/pool_config.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tpm_state.hpp"
#include "backends/storage/tree.hpp"
#include "backends/storage/volume_labels.hpp"
#include "backends/storage/volume_tree.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

#include <cerrno>
#include <climits>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {

dir_driver::dir_driver(pool_place place, config_map config)
    : place_{std::move(place)}, layout_{place_.name, place_.directory} {
  take_config(std::move(config));
}

config_map dir_driver::take_config(config_map config) {
  std::lock_guard lock{pool_};
  shared_.reset();
  loop_.reset();
  if (auto uuid = get(config, pool_uuid_key.key); !uuid.empty()) loop_.emplace(place_, std::string{uuid});
  if (is_true(get(config, shared_key)))
    shared_.emplace(place_.name, std::string{get(config, "source")}, get(config, holder_key));
  else
    config.erase(std::string{holder_key});
  return config_ = std::move(config);
}

outcome<config_map> dir_driver::complete(config_map config) {
  if (auto checked = check_pool_config("dir", config); !checked) return tl::unexpected{checked.error()};
  std::string source{get(config, "source")};
  bool is_loop = source == loop_file_of(place_) || (source.empty() && config.contains("size"));
  if (!is_loop && config.contains("size"))
    return fail(fault::invalid, "The config key size is only for a storage pool in a loop file");
  if (!is_loop) config.erase(std::string{pool_uuid_key.key});
  if (is_true(get(config, shared_key))) {
    if (source == place_.directory || !read_names(source))
      return fail(fault::invalid,
                  "A storage pool with dir.shared needs a source: a directory that all members have mounted");
    config.insert_or_assign(std::string{holder_key}, make_uuid_v4());
  } else if (is_loop) {
    TRY(complete_new_loop(place_, config));
    config.try_emplace(std::string{pool_uuid_key.key}, make_uuid_v4());
  } else if (source.empty()) {
    config.insert_or_assign("source", place_.directory);
  } else if (source != place_.directory) {
    if (auto usable = check_empty_source(source, place_); !usable) return tl::unexpected{usable.error()};
    config.try_emplace("volatile.initial_source", source);
  }
  return take_config(std::move(config));
}

outcome<config_map> dir_driver::recognise(config_map config) {
  if (auto checked = check_pool_config("dir", config); !checked) return tl::unexpected{checked.error()};
  if (is_true(get(config, shared_key)) && config.contains(std::string{holder_key})) { // from a backup of the cluster
    auto own = std::string{get(config, "source")} + '/' + std::string{get(config, holder_key)};
    if (!holds_pool(own)) return fail(fault::not_found, "There is no storage pool in " + own);
    return take_config(std::move(config));
  }
  if (is_true(get(config, shared_key)))
    return fail(fault::unsupported, "A member's directory in a shared pool is recovered as a separate pool: omit "
                                    "dir.shared, and use that member's directory as the source");
  auto file = loop_file_of(place_);
  if (auto uuid = ext4_in(file).uuid; !uuid.empty() && get(config, "source", file) == file) {
    TRY(recognise_loop(place_, config));
    config.insert_or_assign(std::string{pool_uuid_key.key}, uuid);
    return take_config(std::move(config));
  }
  config.erase(std::string{pool_uuid_key.key});
  auto source = config.try_emplace("source", place_.directory).first->second;
  if (!holds_pool(source)) return fail(fault::not_found, "There is no storage pool in " + source);
  if (source != place_.directory) config.try_emplace("volatile.initial_source", source);
  return take_config(std::move(config));
}

outcome<config_map> dir_driver::judge_change(const config_map& now, config_map wanted) const {
  if (is_true(get(now, shared_key)) != is_true(get(wanted, shared_key)))
    return fail(fault::invalid, "The config key dir.shared of a storage pool cannot be changed");
  if (!loop_) return storage_driver::judge_change(now, std::move(wanted));
  wanted = TRY(check_pool_change("dir", now, std::move(wanted)));
  TRY(check_size_change(place_, now, wanted));
  return wanted;
}

outcome<void> dir_driver::grow(const config_map& config) {
  std::lock_guard lock{pool_};
  return loop_ ? loop_->grow(TRY(parse_size(get(config, "size")))) : outcome<void>{};
}

std::string dir_driver::bound_source() const {
  if (shared_) return shared_->own_directory();
  auto source = get(config_, "source");
  return loop_ || source == place_.directory ? "" : std::string{source};
}

outcome<void> dir_driver::bring_up() {
  if (loop_) return loop_->mount();
  auto source = bound_source();
  if (source.empty()) return {};
  if (!is_mount_point(place_.directory)) return bind_mount(source, place_.directory);
  if (is_same_file(source, place_.directory)) return {};
  return fail(fault::wrong_state, "Another file system than the storage pool is mounted on " + place_.directory);
}

// A trash entry: removed here and now, or with the trash if we die.
void dir_driver::probe() {
  auto name = make_uuid_v4();
  auto works = can_overlay_idmapped(layout_.trash() + '/' + name);
  probed_ = works.has_value();
  overlays_ = works.value_or(false);
  auto trash = open_directory(layout_.trash());
  if (!trash) return;
  (void)remove_tree(trash->get(), name);
  quotas_ = has_project_quotas(trash->get());
}

// Else one full disk would make copies of all instances until the next start.
bool dir_driver::has_overlays() {
  if (!probed_) {
    std::lock_guard lock{pool_};
    if (!probed_) probe();
  }
  return overlays_;
}

outcome<void> dir_driver::create() {
  std::lock_guard lock{pool_};
  if (auto made = make_pool_directory(place_.directory); !made) return made;
  if (auto made = shared_ ? make_pool_directory(shared_->own_directory()) : outcome<void>{}; !made) return made;
  TRY(loop_ ? loop_->create(config_) : bring_up());
  if (auto made = layout_.make(); !made) return made;
  probe();
  return {};
}

// A creation may have been interrupted before it found that the kernel cannot mount a file system with quotas.
outcome<void> dir_driver::destroy_loop() {
  if (access(place_.directory.c_str(), F_OK) == 0 && loop_->check_file())
    if (auto up = loop_->mount(); !up && up.error().code != fault::unsupported) return up;
  if (auto volumes = layout_.list(); loop_->is_mounted() && volumes && !volumes->empty())
    return fail(fault::in_use, "The storage pool " + place_.name + " still holds " + volumes->front().kind + '/' +
                                   volumes->front().name);
  TRY(loop_->destroy());
  return remove_pool_directory(place_.directory);
}

outcome<void> dir_driver::destroy() {
  std::lock_guard lock{pool_};
  if (loop_) return destroy_loop();
  if (access(place_.directory.c_str(), F_OK) != 0) return {};
  // Where the source is gone (or never was) nothing of ours can be on it.
  if (auto up = bring_up(); !up && up.error().code != fault::not_found) return up;
  if (auto unmade = unmake_pool(layout_); !unmade) return unmade;
  if (!bound_source().empty() && is_mount_point(place_.directory))
    if (auto down = detach_mount(place_.directory); !down) return down;
  if (auto gone = shared_ ? remove_pool_directory(shared_->own_directory()) : outcome<void>{}; !gone) return gone;
  return remove_pool_directory(place_.directory);
}

outcome<void> dir_driver::open() {
  std::lock_guard lock{pool_};
  if (loop_ || !bound_source().empty())
    if (auto made = make_pool_directory(place_.directory); !made) return made;
  if (auto up = bring_up(); !up) return up;
  if (auto made = layout_.complete(); !made) return made;
  probe();
  return {};
}

outcome<void> dir_driver::close() {
  std::lock_guard lock{pool_};
  if (loop_) return loop_->is_mounted() ? unmount(place_.directory) : outcome<void>{};
  auto source = bound_source();
  if (source.empty() || !is_mount_point(place_.directory) || !is_same_file(source, place_.directory)) return {};
  return unmount(place_.directory);
}

outcome<std::vector<volume_id>> dir_driver::list() { return layout_.list(); }

/// Before anything is in it, since links and nodes stay in the project that they were made in. Images have no limits,
/// and are shared by projects.
outcome<void> dir_driver::make_directory(const std::string& staged, const volume_id& id) const {
  if (mkdir(staged.c_str(), 0700) != 0) return fail_errno(errno, "Cannot create the volume " + layout_.path(id));
  if (!quotas_ || id.kind == "images") return {};
  auto made = open_directory(staged);
  return made ? make_project(made->get()) : tl::unexpected{made.error()};
}

outcome<void> dir_driver::create_volume(const volume_id& id, const volume_request&) {
  auto there = layout_.is_made(id);
  if (!there) return tl::unexpected{there.error()};
  if (*there) return {};
  if (id.kind == "images") // a new one is not sealed, whatever was left behind
    if (auto unsealed = layout_.unseal(id); !unsealed) return unsealed;
  auto staged = layout_.stage();
  if (!staged) return tl::unexpected{staged.error()};
  if (auto made = make_directory(staged->path, id); !made) return made;
  if (auto made = make_root(staged->path, id); !made) return made;
  return publish(std::move(*staged), id);
}

outcome<void> dir_driver::publish(staged_volume staged, const volume_id& id) const {
  auto published = layout_.publish(std::move(staged), id);
  return published ? layout_.sync(id) : published;
}

// A copy of a partial volume would need its space twice, and could take longer than the sender waits.
outcome<staged_volume> dir_driver::stage_from(const std::optional<volume_id>& base, const volume_id& id) {
  auto staged = TRY(layout_.stage());
  if (base && is_partial_volume(*base)) {
    if (::rename(layout_.path(*base).c_str(), staged.path.c_str()) == 0) return staged;
    return fail_errno(errno, "Cannot move " + layout_.path(*base));
  }
  TRY(make_directory(staged.path, id));
  if (base) TRY(copy_files(TRY(use(*base)), staged.path, nested_subvolumes::flatten));
  return staged;
}

outcome<new_volume_ptr> dir_driver::begin_volume(const volume_id& id, const volume_request& request) {
  if (TRY(layout_.is_made(id))) return nullptr;
  if (id.kind == "images") TRY(layout_.unseal(id));
  auto staged = TRY(stage_from(request.base, id));
  return staged_directory(std::move(staged), id,
                          [this, id, holder = request.disk_holder](staged_volume made) -> outcome<void> {
                            if (!holder.empty()) TRY(shared_.value().link_disk(holder, id, made));
                            return publish(std::move(made), id);
                          });
}

namespace {

bool may_overlay(const volume_id& id) { return id.kind == "containers" || id.kind == "snapshots"; }

} // namespace

std::string dir_driver::lower_of(const volume_id& id) const {
  char text[NAME_MAX + 1];
  if (!may_overlay(id) || !layout_.check(id)) return {};
  auto size = readlink((layout_.path(id) + "/lower").c_str(), text, sizeof text);
  if (size <= 0) return {};
  std::string image(text, static_cast<size_t>(size));
  // A plain volume has a rootfs or a disk, and what else is in it may have come with the image: such a link says
  // nothing.
  bool plain = access((layout_.path(id) + "/rootfs").c_str(), F_OK) == 0 || has_root_disk(layout_.path(id));
  return plain || !layout_.check({"images", image}) ? "" : image;
}

outcome<void> dir_driver::fill_overlay(const std::string& directory, const std::string& image) const {
  for (const char* name : {"/work", "/merged"})
    if (mkdir((directory + name).c_str(), 0700) != 0) return fail_errno(errno, "Cannot create " + directory + name);
  // A link, because its text is written with the directory itself: it cannot be empty after a power cut.
  if (symlink(image.c_str(), (directory + "/lower").c_str()) != 0)
    return fail_errno(errno, "Cannot create " + directory + "/lower");
  return {};
}

outcome<void> dir_driver::copy_volume(const volume_id& source, const volume_id& target,
                                      const cancel_token* stop) const {
  auto in_use = source.kind == "containers" ? users_->use(source.name) : nullptr;
  auto lower = lower_of(source);
  if (!lower.empty() && !may_overlay(target))
    return fail(fault::unsupported, "A container on an overlay can only be copied to a container or a snapshot");
  auto staged = layout_.stage();
  if (!staged) return tl::unexpected{staged.error()};
  if (auto made = make_directory(staged->path, target); !made) return made;
  auto from = layout_.path(source);
  if (auto moved = lower.empty() ? outcome<void>{} : move_tpm_directories(from, from + "/upper"); !moved) return moved;
  auto done = lower.empty() ? copy_tree(from, staged->path, nested_subvolumes::keep, {.stop = stop})
                            : fill_overlay(staged->path, lower).and_then([&] {
                                return copy_tree(from + "/upper", staged->path + "/upper", nested_subvolumes::flatten,
                                                 {.stop = stop});
                              });
  if (!done) return done;
  if (auto synced = sync_volume(staged->path, target); !synced) return synced;
  return publish(std::move(*staged), target);
}

outcome<void> dir_driver::clone_volume(const volume_id& source, const volume_id& target,
                                       const volume_request& request) {
  auto from = layout_.exists(source), to = layout_.is_made(target);
  if (!from) return tl::unexpected{from.error()};
  if (!to) return tl::unexpected{to.error()};
  if (*to) return {};
  bool image = source.kind == "images";
  if (!*from) return fail(fault::not_found, "The storage volume " + layout_.path(source) + " does not exist");
  if (auto alike = check_clone(source, has_root_disk(layout_.path(source)), target); !alike) return alike;
  auto claim = image ? layout_.lock_image(source, false) : unique_fd{};
  if (!claim) return tl::unexpected{claim.error()};
  if (image && !is_sealed(source))
    return fail(fault::wrong_state, "The image volume " + layout_.path(source) + " is not complete");
  bool is_layer = image && ::access((layout_.path(source) + '/' + no_layer_name).c_str(), F_OK) != 0 && errno == ENOENT;
  if (!is_layer || target.kind != "containers" || shared_ || !has_overlays())
    return copy_volume(source, target, request.stop);
  auto staged = layout_.stage();
  if (!staged) return tl::unexpected{staged.error()};
  if (auto made = make_directory(staged->path, target); !made) return made;
  if (mkdir((staged->path + "/upper").c_str(), 0700) != 0)
    return fail_errno(errno, "Cannot create the volume " + layout_.path(target));
  if (auto filled = fill_overlay(staged->path, source.name); !filled) return filled;
  return publish(std::move(*staged), target);
}

outcome<void> dir_driver::seal_volume(const volume_id& id) {
  if (auto sealable = check_sealable(layout_, id); !sealable) return sealable;
  if (is_sealed(id)) return {};
  if (auto synced = sync_volume(layout_.path(id), id); !synced || id.kind != "images") return synced;
  return layout_.seal(id);
}

bool dir_driver::is_sealed(const volume_id& id) { return layout_.is_sealed(id); }

outcome<void> dir_driver::rename_volume(const volume_id& from, const volume_id& to) {
  auto renamed = layout_.rename(from, to);
  return renamed ? layout_.sync(to) : renamed;
}

outcome<void> dir_driver::destroy_image(const volume_id& id) const {
  auto claim = layout_.lock_image(id, true);
  if (!claim) return tl::unexpected{claim.error()};
  auto volumes = layout_.list();
  if (!volumes) return tl::unexpected{volumes.error()};
  for (auto& volume : *volumes)
    if (lower_of(volume) == id.name)
      return fail(fault::in_use, "The image volume " + id.name + " is in use by " + volume.kind + '/' + volume.name);
  // The mark first: a crash in between leaves an incomplete image, never a complete one without its mark's volume.
  if (auto unsealed = layout_.unseal(id); !unsealed) return unsealed;
  auto gone = layout_.discard(id);
  return gone ? outcome<void>{} : tl::unexpected{gone.error()};
}

outcome<void> dir_driver::destroy_volume(const volume_id& id) {
  auto there = layout_.exists(id);
  if (!there) return tl::unexpected{there.error()};
  if (!*there) return {};
  if (id.kind == "images") return destroy_image(id);
  auto gone = layout_.discard(id);
  if (!gone) return tl::unexpected{gone.error()};
  if (gone->empty()) return {};
  if (auto volume = open_directory(*gone))
    (void)limit_project(volume->get(), 0); // or the kernel would remember the project for ever
  return layout_.sync(id);
}

outcome<void> dir_driver::empty_trash() {
  if (auto made = layout_.require_made(); !made) return made;
  return empty_pool_trash(layout_);
}

std::string dir_driver::maker_of(const volume_id& id) const { return layout_.maker_of(id); }

outcome<root_mount> dir_driver::use(const volume_id& id) {
  if (id.kind != "containers") return locate(id);
  auto in_use = users_->try_use(id.name); // first, or the layers could go between the two calls
  if (!in_use) return fail(fault::busy, "The root disk is being prepared for security.nesting; try again");
  auto found = locate(id);
  if (!found || found->lower.empty()) return found;
  found->loan = std::move(in_use);
  // Copies take the upper layer only. TPMs are beside it after an upgrade, or after an interrupted `flatten`.
  return move_tpm_directories(found->folder, found->upper).and_then([&] { return found; });
}

outcome<root_mount> dir_driver::locate(const volume_id& id) {
  auto found = lend_directory(layout_, id);
  volume_id lower{"images", lower_of(id)};
  if (!found || lower.name.empty()) return found;
  if (!is_sealed(lower))
    return fail(fault::corrupt, "The image volume " + lower.name + " below " + found->path + " is missing");
  found->path = found->folder + "/merged";
  found->lower = layout_.path(lower);
  found->upper = found->folder + "/upper";
  found->work = found->folder + "/work";
  return found;
}

namespace {

constexpr std::chrono::seconds other_users_timeout{30};
constexpr const char* flat_copy = "flat"; // inside the volume, because a rename cannot change the quota project

// `rootfs` is renamed last: its presence makes the volume a plain one.
outcome<void> copy_layers_into_volume(const root_mount& root, int volume) {
  auto merged = open_volume_tree(root);
  if (!merged) return tl::unexpected{merged.error()};
  if (auto removed = remove_tree(volume, flat_copy); !removed) return removed;
  auto source = "/proc/self/fd/" + std::to_string(merged->get()) + "/.";
  if (auto copied = copy_tree(source, root.folder + '/' + flat_copy); !copied) return copied;
  auto publish = [&](const std::string& name) -> outcome<void> {
    if (auto removed = remove_tree(volume, name); !removed) return removed; // from an interrupted attempt
    if (renameat(volume, (flat_copy + ('/' + name)).c_str(), volume, name.c_str()) == 0) return {};
    return errno == ENOENT && name != "rootfs" ? outcome<void>{} : fail_errno(errno, "Cannot move " + name);
  };
  for (const char* name : {"metadata.yaml", "config.json", "templates"})
    if (auto moved = publish(name); !moved) return moved;
  if (auto moved = move_tpm_directories(root.upper, root.folder); !moved) return moved;
  if (syncfs(volume) != 0) return fail_errno(errno, "Cannot write the volume " + root.folder + " to the disk");
  return publish("rootfs");
}

outcome<void> remove_layers(const root_mount& root, int volume) {
  if (auto synced = sync_folder(volume, root.folder); !synced) return synced; // `rootfs` must outlast a power cut
  for (const char* name : {flat_copy, "upper", "work", "merged", "lower"})
    if (auto removed = remove_tree(volume, name); !removed) return removed;
  return {};
}

} // namespace

outcome<root_mount> dir_driver::flatten(const volume_id& id) {
  auto root = locate(id);
  if (!root) return root;
  auto volume = open_directory(root->folder);
  if (!volume) return tl::unexpected{volume.error()};
  // A plain volume still has this link if a crash interrupted `remove_layers`.
  if (faccessat(volume->get(), "lower", F_OK, AT_SYMLINK_NOFOLLOW) != 0) return root;
  auto locked = users_->lock_as_only_user(id.name, other_users_timeout);
  if (!locked) return fail(fault::busy, "A copy or a file transfer is using the volume; try again");
  if (auto copied = root->lower.empty() ? outcome<void>{} : copy_layers_into_volume(*root, volume->get()); !copied) {
    static_cast<void>(remove_tree(volume->get(), flat_copy));
    return tl::unexpected{copied.error()};
  }
  return remove_layers(*root, volume->get()).and_then([&] { return locate(id); });
}

// A container's own overlay has idmapped layers too, so the same probe answers this.
bool dir_driver::supports_nested_overlays() { return has_overlays(); }

outcome<void> dir_driver::limit_volume(const volume_id& id, uint64_t bytes) {
  if (auto good = layout_.check(id); !good) return good;
  if (auto volume = layout_.path(id); is_disk(id, volume)) return grow_disk(id, volume, bytes);
  if (!quotas_) return {}; // see warn_if_size_is_ignored
  auto volume = open_directory(layout_.path(id));
  if (!volume) return tl::unexpected{volume.error()};
  if (bytes > 0) // one from before the file system had quotas is none yet
    if (auto made = make_project(volume->get()); !made) return made;
  return limit_project(volume->get(), bytes).and_then([&] { return sync_limit(volume->get(), id); });
}

bool dir_driver::has_quotas() const {
  if (loop_) return ext4_in(std::string{get(config_, "source")}).has_quotas;
  unique_fd source{::open(std::string{get(config_, "source")}.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  return source && has_project_quotas(source.get());
}

std::optional<uint64_t> dir_driver::quick_usage(const volume_id& id) {
  if (!layout_.check(id)) return std::nullopt;
  auto volume = open_directory(layout_.path(id));
  return volume ? project_usage(volume->get()) : std::nullopt;
}

outcome<uint64_t> dir_driver::usage(const volume_id& id) {
  if (auto known = quick_usage(id)) return *known;
  return volume_usage(layout_, id);
}

outcome<pool_space> dir_driver::space() { return layout_.space(); }

pool_health dir_driver::check() {
  if (auto there = loop_ ? loop_->check_file() : outcome<void>{}; !there)
    return {{{pool_trouble::unavailable, there.error().message}}};
  return check_directory_pool(layout_);
}

// A network file system shows other hosts only what was written back.
outcome<void> dir_driver::release_volume(const volume_id& id) {
  auto root = TRY(open_directory(layout_.path(id)));
  return syncfs(root.get()) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot sync " + layout_.path(id));
}

outcome<root_mount> dir_driver::use_from(const std::vector<std::string>& holders, const volume_id& id) {
  return shared_.value().use_from(holders, id);
}

outcome<void> dir_driver::destroy_twin(const std::string& holder, const std::string& keeper, const volume_id& id) {
  return shared_.value().destroy_twin(holder, keeper, id);
}

volume_labels dir_driver::labels() const { return volume_labels{layout_.labels()}; }

} // namespace troupe
