#include "tests/loops/loop_store.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

namespace troupe {
namespace {

class loop_store final : public part_store {
public:
  explicit loop_store(const pool_place& place)
      : files_{place.disks + '/' + place.name}, catalog_{files_ + "/catalog"} {}

  store_abilities abilities() const override { return {.size_step = 4096}; }

  outcome<config_map> complete(config_map config) override {
    config.insert_or_assign("source", files_);
    return config;
  }

  outcome<config_map> recognise(config_map config) override {
    auto uuid = link_catalog{catalog_}.pool_uuid();
    if (uuid.empty()) return fail(fault::not_found, "There is no storage pool in " + files_);
    config.insert_or_assign("volatile.fs_uuid", uuid);
    return complete(std::move(config));
  }

  outcome<void> create(const config_map& config, const std::string& mount_point) override {
    TRY(make_pool_directory(files_));
    TRY(make_pool_directory(catalog_));
    return open(config, mount_point);
  }

  // A test delays this call by locking the directory of the files.
  outcome<void> open(const config_map&, const std::string& mount_point) override {
    if (auto files = open_directory(files_)) flock(files->get(), LOCK_SH);
    if (is_mount_point(mount_point)) return {};
    return bind_mount(catalog_, mount_point);
  }

  outcome<void> close(const config_map&) override { return {}; }

  outcome<void> destroy(const config_map&) override {
    std::filesystem::remove_all(catalog_);
    return remove_pool_directory(files_);
  }

  outcome<void> grow(const config_map&) override { return {}; }

  outcome<pool_space> space() override {
    struct statvfs facts {};
    if (statvfs(files_.c_str(), &facts) != 0) return fail_errno(errno, "Cannot get the free space of " + files_);
    return pool_space{(facts.f_blocks - facts.f_bfree) * facts.f_frsize, facts.f_blocks * facts.f_frsize};
  }

  pool_health check() override {
    if (access(catalog_.c_str(), F_OK) == 0) return {};
    return {{{pool_trouble::unavailable, files_ + " is missing"}}};
  }

  bool needs_block(const config_map&) const override { return true; }
  bool has(const std::string& handle) const override { return access(file_of(handle).c_str(), F_OK) == 0; }

  outcome<void> create_part(const part_request& part) override { return add_file(part.handle, part.bytes, {}); }

  outcome<void> clone_part(const part_request& part) override {
    auto source = TRY(open_path(file_of(part.source), O_RDONLY));
    return add_file(part.handle, TRY(disk_size(source)), source);
  }

  outcome<void> snapshot_parts(std::span<const part_request> parts) override {
    for (auto& part : parts) TRY(clone_part(part));
    return {};
  }

  outcome<attached_part> attach(const std::string& handle) override {
    auto loop = TRY(attach_loop(file_of(handle)));
    return attached_part{handle, loop.path, std::move(loop.claim)};
  }

  void detach(attached_part) override {}

  outcome<uint64_t> size_of(const std::string& handle) override { return root_disk_size(file_of(handle)); }
  outcome<void> resize(const part_request& part) override {
    return grow_loop(file_of(part.handle), in_blocks(part.bytes));
  }

  outcome<uint64_t> usage(const std::string& handle, usage_of) override {
    struct stat facts {};
    if (stat(file_of(handle).c_str(), &facts) != 0) return fail_errno(errno, "Cannot get the usage of " + handle);
    return static_cast<uint64_t>(facts.st_blocks) * 512;
  }

  outcome<bool> rename(const std::string&, const part_name&) override { return true; }

  outcome<bool> remove(const std::string& handle, const handle_test&) override {
    if (unlink(file_of(handle).c_str()) != 0 && errno != ENOENT) return fail_errno(errno, "Cannot remove " + handle);
    return true;
  }

private:
  static uint64_t in_blocks(uint64_t bytes) { return (bytes + 4095) / 4096 * 4096; }
  std::string file_of(const std::string& handle) const { return files_ + '/' + handle; }

  // It gets its name when it is complete.
  outcome<void> add_file(const std::string& handle, uint64_t bytes, const unique_fd& source) {
    auto file = TRY(open_path(files_, O_RDWR | O_TMPFILE));
    if (ftruncate(file.get(), static_cast<off_t>(in_blocks(bytes))) != 0)
      return fail_errno(errno, "Cannot size " + handle);
    if (source) TRY(copy_disk(source, file));
    auto unnamed = "/proc/self/fd/" + std::to_string(file.get());
    if (fsync(file.get()) != 0 ||
        linkat(AT_FDCWD, unnamed.c_str(), AT_FDCWD, file_of(handle).c_str(), AT_SYMLINK_FOLLOW) != 0)
      return fail_errno(errno, "Cannot create " + handle);
    return sync_folder(files_);
  }

  const std::string files_, catalog_;
};

} // namespace

std::unique_ptr<storage_driver> make_loop_driver(pool_place place, config_map config) {
  auto store = std::make_unique<loop_store>(place);
  return std::make_unique<managed_driver>(loop_traits, std::move(place), std::move(config), std::move(store));
}

} // namespace troupe
