#include "backends/storage/managed/managed_driver.hpp"

#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_config.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <filesystem>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

namespace troupe {
namespace {

constexpr const char* source_link = "/.source"; // "DRIVER SOURCE", for a daemon that has lost its database
constexpr const char* site_link = "/.site";     // "KEY=VALUE …", of the store's `site_keys`

constexpr const char* maintenance_text = "It is in maintenance; unset its key maintenance to use it again";

bool is_in_maintenance(const config_map& config) { return is_true(get(config, maintenance_key.key)); }

outcome<unique_fd> lock_pool_directory(const pool_place& place, int how) {
  auto directory = TRY(open_directory(place.directory));
  while (flock(directory.get(), how) != 0)
    if (errno != EINTR) return fail_errno(errno, "Cannot lock " + place.directory);
  return directory;
}

} // namespace

outcome<unique_fd> lock_for_change(const pool_place& place) { return lock_pool_directory(place, LOCK_SH); }

outcome<void> mount_catalog(const std::string& source, const std::string& type, const std::string& catalog) {
  if (is_mount_point(catalog)) {
    struct statvfs facts {};
    if (statvfs(catalog.c_str(), &facts) == 0 && (facts.f_flag & ST_RDONLY) == 0) return {};
    TRY(unmount(catalog));
  }
  std::string options =
      type == "ext4" ? "noatime,nodev,nosuid,noexec,errors=remount-ro" : "noatime,nodev,nosuid,noexec";
  auto mounted = mount_device(source, type, catalog, options);
  return mounted || !mount_device(source, type, catalog, options + ",ro") ? mounted : outcome<void>{};
}

std::shared_ptr<catalog> part_store::make_catalog(const std::string& directory) {
  return std::make_shared<link_catalog>(directory);
}

std::unique_ptr<volume_streams> part_store::make_streams(const std::shared_ptr<managed_pool>&) { return nullptr; }

outcome<void> part_store::adopt(const config_map&, const std::string&, std::span<const foreign_part>) {
  return fail(fault::unsupported, "The storage driver cannot take over a pool");
}

std::optional<std::pair<std::string, config_map>> managed_pool_in(const std::string& directory) {
  std::error_code none;
  auto text = std::filesystem::read_symlink(directory + source_link, none).string();
  auto space = text.find(' ');
  if (space == text.npos) return std::nullopt;
  config_map config{{"source", text.substr(space + 1)}};
  auto site = std::filesystem::read_symlink(directory + site_link, none).string();
  for (auto word : split_nonempty(site, ' '))
    config.emplace(word.substr(0, word.find('=')), word.substr(word.find('=') + 1));
  return std::pair{text.substr(0, space), std::move(config)};
}

managed_driver::managed_driver(storage_traits traits, pool_place place, config_map config,
                               std::unique_ptr<part_store> store)
    : traits_{traits}, pool_{std::make_shared<managed_pool>(std::move(place), std::move(config), std::move(store))},
      streams_{pool_->store->make_streams(pool_)} {}

outcome<config_map> managed_driver::complete(config_map config) {
  TRY(check_pool_config(traits_.name, config));
  if (is_in_maintenance(config)) return fail(fault::invalid, "A new storage pool cannot be in maintenance");
  config.insert_or_assign("volatile.fs_uuid", make_uuid_v4());
  return pool_->set_config(TRY(pool_->store->complete(std::move(config))));
}

outcome<config_map> managed_driver::recognise(config_map config) {
  TRY(check_pool_config(traits_.name, config));
  return pool_->set_config(TRY(pool_->store->recognise(std::move(config))));
}

outcome<config_map> managed_driver::judge_change(const config_map& now, config_map wanted) const {
  auto checked = TRY(check_pool_change(traits_.name, now, std::move(wanted)));
  TRY(check_size_change(pool_->place, now, checked));
  if (get(now, "size") != get(checked, "size") && (is_in_maintenance(now) || is_in_maintenance(checked)))
    return fail(fault::wrong_state, "A storage pool in maintenance cannot be resized");
  return checked;
}

outcome<void> managed_driver::begin_maintenance() {
  std::lock_guard no_removals{pool_->tidying};
  for (auto& volume : pool_->index.all())
    if (volume->users > 0)
      return fail(fault::in_use,
                  "The storage volume " + pool_->index.id_of(volume).name + " is in use; stop its instances first");
  return pool_->store->is_responsive() ? take_down() : outcome<void>{};
}

outcome<void> managed_driver::adapt(const config_map& config) {
  std::unique_lock lock{changing_, std::defer_lock};
  if (is_in_maintenance(config) && !is_in_maintenance(pool_->config())) {
    lock.lock();
    TRY(begin_maintenance());
  }
  pool_->store->adapt(pool_->set_config(config));
  return {};
}

outcome<void> managed_driver::grow(const config_map& config) {
  std::lock_guard lock{changing_};
  pool_->set_config(config);
  if (get(config, "source") != loop_file_of(pool_->place)) return {};
  TRY(pool_->index.require_loaded());
  return pool_->store->grow(config);
}

// Waits for the programs of a daemon that was killed.
outcome<void> managed_driver::prepare_directory() {
  auto& directory = pool_->place.directory;
  TRY(make_pool_directory(directory));
  for (auto* name : {"/.catalog", "/.mounts"})
    if (mkdir((directory + name).c_str(), 0700) != 0 && errno != EEXIST)
      return fail_errno(errno, "Cannot create " + directory + name);
  return pool_->index.require_loaded() ? outcome<void>{}
                                       : lock_pool_directory(pool_->place, LOCK_EX).map([](auto&&) {});
}

outcome<void> managed_driver::load_catalog() {
  auto config = pool_->config();
  auto& stored = pool_->index.stored();
  if (stored.pool_uuid() != get(config, "volatile.fs_uuid")) {
    if (is_mount_point(pool_->catalog_directory())) static_cast<void>(unmount(pool_->catalog_directory()));
    return fail(fault::wrong_state, "The source " + std::string{get(config, "source")} +
                                        " holds another storage pool than " + pool_->place.name);
  }
  if (!std::exchange(has_settled_, true)) remove_stale_mounts(*pool_);
  std::error_code exists;
  std::filesystem::create_symlink(std::string{traits_.name} + ' ' + std::string{get(config, "source")},
                                  pool_->place.directory + source_link, exists);
  std::string site;
  for (auto key : split_nonempty(pool_->store->site_keys(), ' '))
    site.append(key).append("=").append(get(config, key)).append(" ");
  unlink((pool_->place.directory + site_link).c_str());
  if (!site.empty()) std::filesystem::create_symlink(site, pool_->place.directory + site_link, exists);
  return pool_->index.load([this](const std::string& handle) { return pool_->store->has(handle); });
}

outcome<void> managed_driver::create() {
  std::lock_guard lock{changing_};
  auto config = pool_->config();
  auto& stored = pool_->index.stored();
  if (!config.contains("volatile.fs_uuid"))
    return fail(fault::internal, "The config of storage pool " + pool_->place.name + " was not completed");
  TRY(prepare_directory());
  TRY(pool_->store->create(config, pool_->catalog_directory()));
  TRY(stored.create(get(config, "volatile.fs_uuid")));
  return load_catalog();
}

outcome<void> managed_driver::open() {
  std::lock_guard lock{changing_};
  if (is_in_maintenance(pool_->config())) return fail(fault::wrong_state, maintenance_text);
  auto troubles = has_settled_ ? find_troubles().troubles : decltype(pool_health::troubles){};
  if (has_settled_ && !troubles.contains(pool_trouble::unavailable) && !troubles.contains(pool_trouble::read_only))
    return {};
  TRY(prepare_directory());
  TRY(pool_->store->open(pool_->config(), pool_->catalog_directory()));
  return load_catalog();
}

outcome<void> managed_driver::take_down() {
  for (auto& volume : pool_->index.all()) {
    std::lock_guard lock{volume->attaching};
    detach_volume(*pool_, *volume);
  }
  remove_stale_mounts(*pool_);
  auto catalog = pool_->catalog_directory();
  pool_->index.unload();
  return is_mount_point(catalog) ? end_file_system(catalog) : outcome<void>{};
}

outcome<void> managed_driver::close() {
  std::scoped_lock lock{changing_, pool_->tidying};
  if (access(pool_->place.directory.c_str(), F_OK) != 0) return {};
  TRY(take_down());
  return pool_->store->close(pool_->config());
}

outcome<void> managed_driver::destroy() {
  auto& directory = pool_->place.directory;
  if (access(directory.c_str(), F_OK) != 0) return {};
  // A pool whose creation was interrupted, or whose disk is gone, has no catalog to ask.
  if (pool_->index.require_loaded() || open()) {
    auto volumes = TRY(list());
    if (!volumes.empty())
      return fail(fault::in_use, "The storage pool " + pool_->place.name + " still holds " + volumes.front().kind +
                                     '/' + volumes.front().name);
    TRY(purge_trash());
  }
  std::scoped_lock lock{changing_, pool_->tidying};
  TRY(take_down());
  TRY(pool_->store->destroy(pool_->config()));
  return remove_directory();
}

outcome<void> managed_driver::remove_directory() {
  auto& directory = pool_->place.directory;
  for (auto* link : {source_link, site_link}) unlink((directory + link).c_str());
  for (auto* name : {"/.catalog", "/.mounts"}) TRY(remove_pool_directory(directory + name));
  return remove_pool_directory(directory);
}

outcome<pool_space> managed_driver::space() {
  TRY(pool_->index.require_loaded());
  return pool_->store->space();
}

// The store is asked first: reading the catalog of a pool that hangs would hang too.
pool_health managed_driver::find_troubles() {
  if (is_in_maintenance(pool_->config())) return {{{pool_trouble::unavailable, maintenance_text}}};
  auto health = pool_->store->check();
  if (health.troubles.contains(pool_trouble::unavailable)) return health;
  if (auto lost = pool_->late_failure(); !lost.empty()) health.troubles.emplace(pool_trouble::degraded, lost);
  struct statvfs facts {};
  if (auto loaded = pool_->index.require_loaded(); !loaded)
    health.troubles.emplace(pool_trouble::unavailable, "The catalog of the pool is not mounted");
  else if (statvfs(pool_->catalog_directory().c_str(), &facts) == 0 && (facts.f_flag & ST_RDONLY) != 0)
    health.troubles.emplace(pool_trouble::read_only, "The pool is read-only");
  else
    health.needs_tidying |= has_busy_trash_ || pool_->index.has_work();
  return health;
}

pool_health managed_driver::check() {
  auto health = find_troubles();
  health.repairs = pool_->store->take_repairs();
  if (health.troubles.contains(pool_trouble::unavailable)) return health;
  if (auto lost = lost_volumes_.describe(*pool_); !lost.empty()) {
    auto& text = health.troubles[pool_trouble::degraded];
    text += text.empty() ? lost : ". " + lost;
  }
  return health;
}

volume_labels managed_driver::labels() const { return pool_->index.stored().labels(); }

outcome<void> managed_driver::purge_trash() {
  TRY(tidy_pool(*pool_, false));
  if (pool_->index.all().empty()) return {};
  return fail(fault::in_use, "The storage pool " + pool_->place.name +
                                 " has deleted volumes that are still in use, or that have foreign snapshots");
}

outcome<void> managed_driver::empty_trash() {
  auto done = tidy_pool(*pool_, static_cast<bool>(pool_->place.aside));
  if (done) done = require_no_strays(*pool_);
  has_busy_trash_ = !done;
  return done;
}

} // namespace troupe
