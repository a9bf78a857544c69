#include "backends/storage/zfs/zvol_device.hpp"

#include "backends/storage/pool_layout.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <poll.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>

namespace troupe {
namespace {

constexpr size_t zfs_name_bytes = 256;
constexpr auto ask_zvol_name = _IOR(0x12, 125, char[zfs_name_bytes]); // BLKZNAME

std::optional<attached_part> open_if_named(const std::string& node, const std::string& name) {
  auto device = open_path(node, O_RDONLY | O_NOFOLLOW);
  char found[zfs_name_bytes + 1] = {};
  if (!device || ioctl(device->get(), ask_zvol_name, found) != 0 || name != found) return std::nullopt;
  return attached_part{"", node, std::move(*device)};
}

std::optional<attached_part> search_zvols(const std::string& name) {
  std::error_code none;
  if (auto linked = std::filesystem::canonical("/dev/zvol/" + name, none); linked.string().starts_with("/dev/zd"))
    if (auto found = open_if_named(linked, name)) return found;
  for (auto& disk : read_names("/sys/block").value_or(std::vector<std::string>{}))
    if (disk.starts_with("zd"))
      if (auto found = open_if_named("/dev/" + disk, name)) return found;
  return std::nullopt;
}

// Asks `is_done` whenever /dev changes.
template <class Done>
void watch_devices(std::chrono::milliseconds patience, Done is_done) {
  constexpr int retry_ms = 100; // a new node refuses to be opened for a moment, and no event says when that is over
  auto end = std::chrono::steady_clock::now() + patience;
  if (is_done()) return;
  unique_fd changes{inotify_init1(IN_CLOEXEC | IN_NONBLOCK)};
  inotify_add_watch(changes.get(), "/dev", IN_CREATE | IN_ATTRIB | IN_DELETE);
  while (std::chrono::steady_clock::now() < end && !is_done()) {
    pollfd change{changes.get(), POLLIN, 0};
    char events[4096];
    if (poll(&change, 1, retry_ms) > 0)
      while (read(changes.get(), events, sizeof events) > 0) continue;
  }
}

} // namespace

std::optional<attached_part> open_zvol(const std::string& name, std::chrono::milliseconds patience) {
  std::optional<attached_part> found;
  watch_devices(patience, [&] { return (found = search_zvols(name)).has_value(); });
  return found;
}

// The kernel gives up on a device that is open, so the node is not opened while it may be at work.
void await_no_zvol(const std::string& node) {
  watch_devices(std::chrono::seconds{2}, [&] { return access(node.c_str(), F_OK) != 0; });
}

bool is_zvol_in_use(const std::string& node) {
  auto device = open_path(node, O_RDONLY | O_EXCL);
  struct flock any {};
  any.l_type = F_WRLCK;
  any.l_whence = SEEK_SET;
  return !device || fcntl(device->get(), F_OFD_GETLK, &any) != 0 || any.l_type != F_UNLCK;
}

} // namespace troupe
