#include "backends/storage/pool_disks.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/file_cow.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <sys/stat.h>
#include <sys/statvfs.h>

namespace troupe {
namespace {

outcome<uint64_t> free_for_loop_files(const pool_place& place) {
  struct statvfs facts {};
  if (statvfs(place.disks.c_str(), &facts) != 0)
    return fail_errno(errno, "Cannot get the free space of " + place.disks);
  return uint64_t{facts.f_bavail} * facts.f_frsize;
}

outcome<uint64_t> loop_file_size(const pool_place& place) {
  struct stat file {};
  if (stat(loop_file_of(place).c_str(), &file) != 0) return fail_errno(errno, "Cannot find " + loop_file_of(place));
  return static_cast<uint64_t>(file.st_size);
}

bool is_pool_uuid(std::string_view value) {
  static constexpr std::string_view shape = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  auto fits = [](char c, char want) {
    return want == '-' ? c == '-' : (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
  };
  return value.size() == shape.size() && std::equal(value.begin(), value.end(), shape.begin(), fits);
}

// Below this size mkfs.btrfs creates file systems that are full from the start.
bool is_loop_size(std::string_view value) {
  return !has_control_characters(value) && parse_size(value).value_or(0) >= 128ull << 20;
}

} // namespace

constexpr value_form loop_size{"string", "a size of at least 128MiB", is_loop_size};
constexpr value_form pool_uuid_form{"string", "a lower-case UUID", is_pool_uuid};

std::string loop_file_of(const pool_place& place) { return place.disks + '/' + place.name + ".img"; }

outcome<void> complete_loop_size(const pool_place& place, config_map& config) {
  if (!get(config, "size").empty()) return {};
  auto free_gib = TRY(free_for_loop_files(place)) >> 30;
  if (free_gib < 5)
    return fail(fault::invalid, "There is less than 5GiB free for a storage pool: give the config key size");
  config.insert_or_assign("size", std::to_string(std::clamp<uint64_t>(free_gib / 5, 5, 30)) + "GiB");
  return {};
}

outcome<void> complete_new_loop(const pool_place& place, config_map& config) {
  if (loop_file_size(place))
    return fail(fault::already_exists,
                "The loop file " + loop_file_of(place) + " exists: recover its pool (troupe recover), or delete it");
  config.insert_or_assign("source", loop_file_of(place));
  return complete_loop_size(place, config);
}

outcome<void> create_loop_file(const pool_place& place, const config_map& config) {
  auto size = TRY(parse_size(get(config, "size")));
  auto file = TRY(open_path(loop_file_of(place), O_RDWR | O_CREAT | O_NOFOLLOW));
  turn_off_cow(file.get());
  if (ftruncate(file.get(), static_cast<off_t>(size)) != 0)
    return fail_errno(errno, "Cannot size the loop file " + loop_file_of(place));
  return sync_folder(place.disks);
}

outcome<void> fill_holes_of_loop_file(const pool_place& place, const std::string& device, uint64_t bytes) {
  alignas(4096) static char zeros[256 << 10];
  const auto path = loop_file_of(place);
  auto file = TRY(open_path(path, O_RDONLY | O_NOFOLLOW));
  unique_fd disk;
  for (uint64_t at = 0; at < bytes;) {
    const auto hole = lseek(file.get(), static_cast<off_t>(at), SEEK_HOLE);
    if (hole < 0) return fail_errno(errno, "Cannot find the holes of " + path);
    at = static_cast<uint64_t>(hole);
    if (at >= bytes) break;
    const auto data = lseek(file.get(), hole, SEEK_DATA);
    if (data < 0 && errno != ENXIO) return fail_errno(errno, "Cannot find the data of " + path);
    const auto end = std::min({bytes, at + sizeof zeros, data < 0 ? bytes : static_cast<uint64_t>(data)});
    if (!disk) disk = TRY(open_path(device, O_WRONLY | O_DIRECT));
    TRY(write_all(disk.get(), {zeros, end - at}, path, at));
    at = end;
  }
  return !disk || fsync(disk.get()) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot sync " + path);
}

outcome<void> remove_loop_file(const pool_place& place) {
  if (unlink(loop_file_of(place).c_str()) == 0) return sync_folder(place.disks);
  return errno == ENOENT ? outcome<void>{} : fail_errno(errno, "Cannot remove " + loop_file_of(place));
}

// The file says how large the pool is: the database may come from an older copy.
outcome<bool> check_loop_growth(const pool_place& place, uint64_t bytes) {
  auto refuse = [&](fault code, const std::string& why) { return fail(code, "The storage pool " + place.name + why); };
  auto has = TRY(loop_file_size(place));
  auto free = TRY(free_for_loop_files(place));
  if (bytes < has) return refuse(fault::invalid, " can only grow, and it has " + size_text(has) + " already");
  if (bytes - has > free)
    return refuse(fault::too_large, " would grow by " + size_text(bytes - has) + ", and only " +
                                        size_text(free >> 20 << 20) + " are free in " + place.disks);
  return bytes > has;
}

outcome<void> check_size_change(const pool_place& place, const config_map& now, config_map& wanted) {
  if (now.contains("size")) wanted.try_emplace("size", get(now, "size"));
  if (get(now, "size") == get(wanted, "size")) return {};
  if (get(now, "source") != loop_file_of(place))
    return fail(fault::invalid, "The storage pool " + place.name + " is as large as its source, " +
                                    std::string{get(now, "source")} + ", and has no size of its own");
  auto bytes = TRY(parse_size(get(wanted, "size")));
  return check_loop_growth(place, bytes).map([](bool) {});
}

outcome<void> recognise_loop(const pool_place& place, config_map& config) {
  auto size = TRY(loop_file_size(place));
  config.insert_or_assign("size", size_text(size));
  config.insert_or_assign("source", loop_file_of(place));
  return {};
}

outcome<void> check_new_disk(const std::string& device, const config_map& config) {
  struct stat found {};
  if (stat(device.c_str(), &found) != 0) return fail(fault::invalid, "The source " + device + " does not exist");
  if (!S_ISBLK(found.st_mode)) return fail(fault::invalid, "The source " + device + " is not a block device");
  if (!open_path(device, O_RDONLY | O_EXCL)) return fail(fault::in_use, "The source " + device + " is in use");
  if (is_true(get(config, "source.wipe"))) return {};
  auto types = TRY(run_program({"wipefs", "--noheadings", "--output", "TYPE", "--", device}));
  if (types.empty()) return {};
  return fail(fault::invalid, "The source " + device + " holds data (" + std::string{trimmed(split(types, '\n')[0])} +
                                  "); set source.wipe=true to erase it");
}

outcome<void> wipe_disk(const std::string& device) {
  return run_program({"wipefs", "--all", "--quiet", "--", device}).map([](auto&&) {});
}

} // namespace troupe
