#include "backends/instance/lxc/helper/isolation.hpp"

#include "messages/descriptors.hpp"

#include <cerrno>
#include <linux/keyctl.h>
#include <linux/mount.h>
#include <sys/statvfs.h>

namespace troupe::lxc {
namespace {

int read_only_errno = EINVAL; // why this program does not run from a read-only mount; 0: it does

/// The keyring belongs to the host's root. Containers share host ids and so their quota of keys: one of them could use
/// it up and keep commands from starting in all others.
outcome<void> join_new_keyring() {
  if (::syscall(SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, nullptr) >= 0) return {};
  // The kernel has no keyrings, or a seccomp filter denies them to this process and to all that it starts.
  if (errno == ENOSYS || errno == EPERM) return {};
  return fail_errno(errno, "Cannot create a session keyring (see the sysctls kernel.keys.*)");
}

} // namespace

void run_from_read_only_mount(char** argv) {
  struct statvfs mount {};
  if (::statvfs("/proc/self/exe", &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0) {
    read_only_errno = 0;
    return;
  }
  // The exec closes the descriptor, which unmounts the copy: nobody can make it writable afterwards.
  auto program = open_detached("/proc/self/exe");
  mount_attr attributes{};
  attributes.attr_set = MOUNT_ATTR_RDONLY;
  if (program && ::syscall(SYS_mount_setattr, program.get(), "", AT_EMPTY_PATH, &attributes, sizeof attributes) == 0)
    ::syscall(SYS_execveat, program.get(), "", argv, environ, AT_EMPTY_PATH);
  read_only_errno = errno;
}

outcome<void> isolate_next_process() {
  if (read_only_errno != 0) return fail_errno(read_only_errno, "Cannot run troupe-lxc from a read-only mount");
  return join_new_keyring();
}

outcome<unique_fd> own_descriptors() {
  auto directory = open_own_descriptors();
  if (!directory) return fail_errno(errno, "Cannot mount /proc/self/fd");
  return directory;
}

outcome<unique_fd> change_root(const std::string& path) {
  unique_fd root{::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  if (!root || ::fchdir(root.get()) < 0 || ::chroot(".") < 0)
    return fail_errno(errno, "Cannot open the root file system " + path);
  return root;
}

} // namespace troupe::lxc
