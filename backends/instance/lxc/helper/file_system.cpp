#include "backends/instance/lxc/helper/file_system.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <linux/mount.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

using namespace std::string_view_literals;

struct signature {
  std::string_view type; // the kernel's
  off_t at;
  std::string_view bytes;
  std::string_view on_error = {}; // the value of "errors" that keeps the host going
};
constexpr signature signatures[] = {
    {"ext4", 1080, "\x53\xef"sv, "remount-ro"}, // ext2 and ext3, too
    {"xfs", 0, "XFSB"},
    {"btrfs", 65600, "_BHRfS_M"},
    {"squashfs", 0, "hsqs"},
    {"iso9660", 32769, "CD001"},
    {"f2fs", 1024, "\x10\x20\xf5\xf2"sv},
    {"exfat", 3, "EXFAT   "},
    {"ntfs3", 3, "NTFS    "},
    {"vfat", 82, "FAT32   ", "remount-ro"},
    {"vfat", 54, "FAT", "remount-ro"},
};

const signature* find_signature(int disk) {
  std::array<char, 8> found{};
  for (auto& row : signatures)
    if (::pread(disk, found.data(), row.bytes.size(), row.at) == static_cast<ssize_t>(row.bytes.size()) &&
        std::equal(row.bytes.begin(), row.bytes.end(), found.begin()))
      return &row;
  return nullptr;
}

/// errno is set on failure.
unique_fd try_mount(const signature& what, const std::string& device, bool readonly) {
  unique_fd context{static_cast<int>(::syscall(SYS_fsopen, std::string{what.type}.c_str(), FSOPEN_CLOEXEC))};
  if (!context) return {};
  auto set = [&](unsigned command, const char* key, const char* value) {
    return ::syscall(SYS_fsconfig, context.get(), command, key, value, 0) == 0;
  };
  bool good = set(FSCONFIG_SET_STRING, "source", device.c_str()) &&
              (what.on_error.empty() || set(FSCONFIG_SET_STRING, "errors", std::string{what.on_error}.c_str())) &&
              (!readonly || set(FSCONFIG_SET_FLAG, "ro", nullptr)) && set(FSCONFIG_CMD_CREATE, nullptr, nullptr);
  if (!good) return {};
  return unique_fd{static_cast<int>(::syscall(SYS_fsmount, context.get(), FSMOUNT_CLOEXEC, MOUNT_ATTR_NODEV))};
}

} // namespace

outcome<unique_fd> mount_disk(const std::string& device, bool readonly) {
  unique_fd disk{::open(device.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!disk) return fail_errno(errno, "Cannot read the disk " + device);
  auto what = find_signature(disk.get());
  if (!what) return fail(fault::invalid, "The disk " + device + " has no file system that can be mounted");
  auto mount = try_mount(*what, device, readonly);
  // One that the host has mounted already is mounted in the same way; one that is protected can only be read.
  if (!mount && (errno == EBUSY || errno == EACCES || errno == EROFS)) mount = try_mount(*what, device, !readonly);
  if (!mount) return fail_errno(errno, "Cannot mount the " + std::string{what->type} + " file system of " + device);
  return mount;
}

} // namespace troupe::lxc
