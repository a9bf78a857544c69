#include "backends/instance/lxc/helper/udev_support.hpp"

#include "backends/instance/helper/confined.hpp"
#include "messages/config_map.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

bool is_udev_allowed = false;

/// The file that systemd would take, as an O_PATH descriptor. `name` is relative to its directories.
unique_fd find_systemd_file(int root, const std::string& name, uint64_t flags = 0) {
  for (std::string directory : {"/etc/systemd/", "/usr/local/lib/systemd/", "/usr/lib/systemd/", "/lib/systemd/"})
    if (auto file = files::open_confined(root, directory + name, O_PATH | flags)) return file;
  return {};
}

// A mask is a link to /dev/null, or an administrator's empty file.
bool is_masked(int root, const std::string& unit) {
  struct stat found {};
  if (::fstat(find_systemd_file(root, "system/" + unit).get(), &found) != 0) return false;
  return S_ISCHR(found.st_mode) ||
         (found.st_size == 0 && files::open_confined(root, "/etc/systemd/system/" + unit, O_PATH));
}

// Without the trigger, udevd never learns of the NICs that the container boots with.
bool runs_udev(int root) {
  const std::string daemon = "systemd-udevd.service", trigger = "systemd-udev-trigger.service";
  bool is_disabled = find_systemd_file(root, "system/" + trigger) &&
                     !find_systemd_file(root, "system/sysinit.target.wants/" + trigger, O_NOFOLLOW);
  return find_systemd_file(root, "systemd-udevd") && find_systemd_file(root, "system/" + daemon) && !is_disabled &&
         !is_masked(root, daemon) && !is_masked(root, trigger);
}

/// Runs in the future init process, with the container's namespaces and root. Returns as a system call does.
int prepare_sys_for_guest() {
  unique_fd root{::open("/", O_PATH | O_CLOEXEC)};
  if (!root) return -1;
  if (!runs_udev(root.get())) return 0;
  mount_attr writable{.attr_clr = MOUNT_ATTR_RDONLY};
  if (::mount_setattr(root.get(), "sys", AT_SYMLINK_NOFOLLOW, &writable, sizeof writable) == 0) return 0;
  // The container's config has left /sys out, or has put a read-only disk there.
  return errno == ENOENT || errno == EINVAL || errno == EPERM ? 0 : -1;
}

} // namespace

void allow_udev(schema::StartJob::Reader request) {
  bool is_unprivileged = false;
  int sys_mounts = 0;
  for (auto item : request.getSettings()) {
    is_unprivileged |= view(item.getKey()) == "lxc.idmap";
    sys_mounts += view(item.getKey()) == "lxc.mount.auto" && view(item.getValue()).find("sys") != std::string::npos;
  }
  is_udev_allowed = is_unprivileged && sys_mounts == 1;
}

} // namespace troupe::lxc

/// Replaces the C library's function. liblxc detaches the host's root as "." right after pivot_root, also at a reboot
/// from inside, which keeps the config. A hook would cost each start a shell.
extern "C" __attribute__((visibility("default"), used)) int umount2(const char* target, int flags) noexcept {
  if (::syscall(SYS_umount2, target, flags) != 0) return -1;
  bool has_pivoted = ::getpid() == 1 && std::string_view{target} == ".";
  return has_pivoted && troupe::lxc::is_udev_allowed ? troupe::lxc::prepare_sys_for_guest() : 0;
}
