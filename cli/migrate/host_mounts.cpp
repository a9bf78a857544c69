#include "cli/migrate/host_mounts.hpp"

#include "cli/base/mount_table.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>

namespace troupe {
namespace {

void add_disks(const std::filesystem::path& link, std::set<std::string>& out) {
  std::error_code none;
  auto device = std::filesystem::canonical(link, none);
  if (none) return;
  if (std::filesystem::exists(device / "partition", none)) return add_disks(device.parent_path(), out);
  bool is_stacked = false;
  for (auto& below : std::filesystem::directory_iterator{device / "slaves", none}) {
    add_disks(below.path(), out);
    is_stacked = true;
  }
  if (!is_stacked) out.insert(device.filename());
}

// A mount names only one of the devices of its btrfs.
void add_btrfs_disks(const std::string& source, std::set<std::string>& out) {
  std::error_code none;
  auto name = std::filesystem::canonical(source, none).filename();
  for (auto& file_system : std::filesystem::directory_iterator{"/sys/fs/btrfs", none})
    if (!name.empty() && std::filesystem::exists(file_system.path() / "devices" / name, none))
      for (auto& device : std::filesystem::directory_iterator{file_system.path() / "devices", none})
        add_disks(device.path(), out);
}

// Runs in the child. It reports one byte: an errno, or 255 if a file system cannot be frozen.
[[noreturn]] void freeze_until_closed(const std::vector<unique_fd>& directories, std::vector<char>& frozen,
                                      int socket) {
  setsid();
  uint8_t report = 0;
  for (size_t i = 0; i < directories.size() && (report == 0 || report == 255); ++i) {
    frozen[i] = static_cast<char>(ioctl(directories[i].get(), FIFREEZE, 0) == 0);
    if (!frozen[i])
      report = errno == EOPNOTSUPP && syncfs(directories[i].get()) == 0 ? 255 : static_cast<uint8_t>(errno);
  }
  if (send(socket, &report, 1, MSG_NOSIGNAL) == 1)
    while (read(socket, &report, 1) < 0 && errno == EINTR) continue;
  for (size_t i = directories.size(); i > 0; --i)
    if (frozen[i - 1]) ioctl(directories[i - 1].get(), FITHAW, 0);
  _exit(0);
}

} // namespace

std::set<std::string> disks_below(dev_t device) {
  std::set<std::string> out;
  add_disks("/sys/dev/block/" + std::to_string(major(device)) + ':' + std::to_string(minor(device)), out);
  return out;
}

outcome<std::vector<host_mount>> host_mounts() {
  std::vector<host_mount> out;
  for (auto table = TRY(read_whole_file("/proc/self/mountinfo")); auto line : split_nonempty(table, '\n')) {
    auto fields = split(line, ' ');
    auto rest = std::ranges::find(fields, "-");
    if (fields.size() < 9 || fields.end() - rest < 4) continue;
    auto numbers = split(fields[2], ':');
    auto device =
        makedev(parse_number<unsigned>(numbers[0]).value_or(0), parse_number<unsigned>(numbers.back()).value_or(0));
    auto& mount = out.emplace_back(host_mount{mount_field(fields[4]), std::string{rest[1]}, mount_field(rest[2]),
                                              device, rest[3].starts_with("rw"), disks_below(device)});
    if (mount.type == "btrfs") add_btrfs_disks(mount.source, mount.disks);
  }
  return out;
}

std::vector<std::string> host_swap_areas() {
  std::vector<std::string> out;
  for (auto table = read_whole_file("/proc/swaps").value_or(""); auto line : split_nonempty(table, '\n'))
    if (line.starts_with('/')) out.push_back(mount_field(line.substr(0, line.find_first_of(" \t"))));
  return out;
}

outcome<frozen_file_systems> frozen_file_systems::freeze(const std::set<std::string>& disks) {
  std::vector<unique_fd> directories;
  std::set<dev_t> seen;
  auto mounts = TRY(host_mounts());
  std::ranges::reverse(mounts); // a later one may be stored in an earlier one
  for (auto& mount : mounts) {
    bool is_on_them = std::ranges::any_of(mount.disks, [&](auto& disk) { return disks.contains(disk); });
    if (!is_on_them || !mount.is_writable || seen.contains(mount.file_system)) continue;
    auto directory = open_path(mount.point, O_RDONLY | O_DIRECTORY); // it may be the bind mount of a file
    if (!directory || syncfs(directory->get()) != 0) continue;
    seen.insert(mount.file_system);
    directories.push_back(std::move(*directory));
  }
  frozen_file_systems out;
  out.are_all_ = !directories.empty();
  std::vector<char> frozen(directories.size());
  auto ends = TRY(make_socket_pair());
  if ((out.thawer_ = fork()) < 0) return fail_errno(errno, "Cannot start a process");
  if (out.thawer_ == 0) {
    ends.ours.reset();
    freeze_until_closed(directories, frozen, ends.theirs.get());
  }
  ends.theirs.reset();
  out.thaws_ = std::move(ends.ours);
  uint8_t report = EIO;
  if (read(out.thaws_.get(), &report, 1) != 1 || (report != 0 && report != 255))
    return fail_errno(report, "Cannot freeze the file systems");
  out.are_all_ &= report == 0;
  return out;
}

frozen_file_systems::~frozen_file_systems() {
  thaws_.reset();
  if (thawer_ > 0) waitpid(thawer_, nullptr, 0);
}

} // namespace troupe
