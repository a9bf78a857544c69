#include "backends/instance/lxc/helper/file_system.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <linux/mount.h>
#include <sstream>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <vector>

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

/// Options that belong to the mount. The file system gets all others.
constexpr std::pair<std::string_view, unsigned> mount_attributes[] = {
    {"defaults", 0},
    {"ro", MOUNT_ATTR_RDONLY},
    {"nodev", MOUNT_ATTR_NODEV},
    {"nosuid", MOUNT_ATTR_NOSUID},
    {"noexec", MOUNT_ATTR_NOEXEC},
    {"noatime", MOUNT_ATTR_NOATIME},
    {"nodiratime", MOUNT_ATTR_NODIRATIME},
    {"relatime", MOUNT_ATTR_RELATIME},
    {"strictatime", MOUNT_ATTR_STRICTATIME},
};

struct disk_options {
  unsigned attributes = MOUNT_ATTR_NODEV;
  std::vector<std::string> of_file_system; // NAME or NAME=VALUE
};

disk_options parse_disk_options(std::string_view list) {
  disk_options out;
  std::istringstream words{std::string{list}};
  for (std::string word; std::getline(words, word, ',');) {
    auto row = std::ranges::find(mount_attributes, word, [](auto& each) { return each.first; });
    if (row != std::end(mount_attributes))
      out.attributes |= row->second;
    else if (!word.empty())
      out.of_file_system.push_back(word);
  }
  return out;
}

/// errno is set on failure.
unique_fd try_mount(const signature& what, const std::string& device, bool readonly, const disk_options& options) {
  unique_fd context{static_cast<int>(::syscall(SYS_fsopen, std::string{what.type}.c_str(), FSOPEN_CLOEXEC))};
  if (!context) return {};
  auto set = [&](unsigned command, const char* key, const char* value) {
    return ::syscall(SYS_fsconfig, context.get(), command, key, value, 0) == 0;
  };
  auto set_option = [&](const std::string& option) {
    auto equals = option.find('=');
    if (equals == option.npos) return set(FSCONFIG_SET_FLAG, option.c_str(), nullptr);
    return set(FSCONFIG_SET_STRING, option.substr(0, equals).c_str(), option.c_str() + equals + 1);
  };
  bool good = set(FSCONFIG_SET_STRING, "source", device.c_str()) &&
              std::ranges::all_of(options.of_file_system, set_option) &&
              (what.on_error.empty() || set(FSCONFIG_SET_STRING, "errors", std::string{what.on_error}.c_str())) &&
              (!readonly || set(FSCONFIG_SET_FLAG, "ro", nullptr)) && set(FSCONFIG_CMD_CREATE, nullptr, nullptr);
  if (!good) return {};
  return unique_fd{static_cast<int>(::syscall(SYS_fsmount, context.get(), FSMOUNT_CLOEXEC, options.attributes))};
}

} // namespace

outcome<unique_fd> mount_disk(const std::string& device, bool readonly, std::string_view options) {
  unique_fd disk{::open(device.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!disk) return fail_errno(errno, "Cannot read the disk " + device);
  auto what = find_signature(disk.get());
  if (!what) return fail(fault::invalid, "The disk " + device + " has no file system that can be mounted");
  auto parsed = parse_disk_options(options);
  readonly |= (parsed.attributes & MOUNT_ATTR_RDONLY) != 0;
  auto mount = try_mount(*what, device, readonly, parsed);
  // One that the host has mounted already is mounted in the same way; one that is protected can only be read.
  if (!mount && (errno == EBUSY || errno == EACCES || errno == EROFS))
    mount = try_mount(*what, device, !readonly, parsed);
  if (!mount) return fail_errno(errno, "Cannot mount the " + std::string{what->type} + " file system of " + device);
  return mount;
}

} // namespace troupe::lxc
