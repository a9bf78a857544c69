#include "backends/storage/dir/loop_file_system.hpp"

#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <cstring>
#include <endian.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

namespace troupe {
namespace {

// On-disk format of ext4.
constexpr off_t ext4_superblock_at = 1024;
constexpr size_t ext4_magic_at = 0x38, ext4_features_at = 0x64, ext4_uuid_at = 0x68, ext4_uuid_bytes = 16;
constexpr uint32_t ext4_quota_features = 0x100 | 0x2000; // quota, project

template <class Number>
Number number_at(std::string_view bytes, size_t at) {
  Number out = 0;
  std::memcpy(&out, bytes.data() + at, sizeof out);
  return out;
}

// What statfs reports for an ext4: the two halves of its UUID, folded.
uint64_t fsid_of(std::string uuid) {
  std::erase(uuid, '-');
  auto bytes = from_hex(uuid).value_or("");
  return bytes.size() == ext4_uuid_bytes ? le64toh(number_at<uint64_t>(bytes, 0) ^ number_at<uint64_t>(bytes, 8)) : 0;
}

// How a mount with quotas fails if the module quota_v2 is missing, and if the kernel was built without it.
bool may_lack_quotas(int mount_errno) { return mount_errno == ESRCH || mount_errno == EINVAL; }

} // namespace

ext4_facts ext4_in(const std::string& file) {
  unique_fd fd{open(file.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
  std::string block(ext4_uuid_at + ext4_uuid_bytes, '\0');
  if (!fd || pread(fd.get(), block.data(), block.size(), ext4_superblock_at) != std::ssize(block)) return {};
  if (le16toh(number_at<uint16_t>(block, ext4_magic_at)) != 0xef53) return {};
  auto uuid = to_hex(std::string_view{block}.substr(ext4_uuid_at));
  for (size_t at : {8u, 13u, 18u, 23u}) uuid.insert(at, 1, '-');
  return {uuid, (le32toh(number_at<uint32_t>(block, ext4_features_at)) & ext4_quota_features) == ext4_quota_features};
}

// Always in a new file: a mkfs that a killed daemon has left running may still write to the old one.
outcome<void> loop_file_system::format(const config_map& config, bool with_quotas) const {
  TRY(remove_loop_file(place_));
  TRY(create_loop_file(place_, config));
  return run_program({"mkfs.ext4", "-q", "-F", "-m", "0", "-b", "4096", "-I", "256", "-U", uuid_, "-O",
                      with_quotas ? "quota,project" : "^quota,^project", "-E",
                      with_quotas ? "quotatype=prjquota" : "discard", "--", loop_file_of(place_)})
      .map([](auto&&) {});
}

// Returns the errno of the mount, or 0. With `discard`, freed blocks become holes in the loop file.
outcome<int> loop_file_system::try_mount() const {
  auto options = ext4_in(loop_file_of(place_)).has_quotas ? "discard,prjquota" : "discard";
  auto loop = TRY(attach_loop(loop_file_of(place_)));
  return ::mount(loop.path.c_str(), place_.directory.c_str(), "ext4", 0, options) == 0 ? 0 : errno;
}

outcome<void> loop_file_system::create(const config_map& config) const {
  auto found = ext4_in(loop_file_of(place_)).uuid;
  if (!found.empty() && found != uuid_)
    return fail(fault::in_use, "There is a foreign file system in " + loop_file_of(place_));
  if (found.empty()) {
    TRY(format(config, true));
    if (may_lack_quotas(TRY(try_mount()))) TRY(format(config, false));
  }
  TRY(mount());
  if (chmod(place_.directory.c_str(), 0711) == 0) return {};
  return fail_errno(errno, "Cannot set the mode of " + place_.directory);
}

outcome<void> loop_file_system::check_file() const {
  if (ext4_in(loop_file_of(place_)).uuid == uuid_) return {};
  return fail(fault::not_found, "The loop file " + loop_file_of(place_) + " is missing, or holds another file system");
}

bool loop_file_system::is_mounted() const {
  struct statfs facts {};
  if (!is_mount_point(place_.directory) || statfs(place_.directory.c_str(), &facts) != 0) return false;
  auto half = [&](int i) { return uint64_t{static_cast<uint32_t>(facts.f_fsid.__val[i])}; };
  return (half(1) << 32 | half(0)) == fsid_of(uuid_);
}

outcome<void> loop_file_system::mount() const {
  TRY(check_file());
  if (is_mounted()) return {};
  if (is_mount_point(place_.directory))
    return fail(fault::wrong_state, "Another file system than the storage pool is mounted on " + place_.directory);
  int number = TRY(try_mount());
  if (may_lack_quotas(number) && ext4_in(loop_file_of(place_)).has_quotas)
    return fail(fault::unsupported, "Cannot mount " + loop_file_of(place_) +
                                        ": the kernel may lack the module quota_v2; see the kernel's log");
  return number == 0 ? outcome<void>{} : fail_errno(number, "Cannot mount " + loop_file_of(place_));
}

outcome<void> loop_file_system::grow(uint64_t bytes) const {
  TRY(mount());
  TRY(grow_loop(loop_file_of(place_), bytes));
  return grow_file_system("ext4", place_.directory, bytes, -1);
}

outcome<void> loop_file_system::destroy() const {
  if (is_mounted()) TRY(end_file_system(place_.directory));
  auto found = ext4_in(loop_file_of(place_)).uuid;
  return found.empty() || found == uuid_ ? remove_loop_file(place_) : outcome<void>{};
}

} // namespace troupe
