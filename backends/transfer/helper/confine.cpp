#include "backends/transfer/helper/confine.hpp"

#include "backends/helper/call_filter.hpp"
#include "backends/host/nfs.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <fcntl.h>
#include <linux/capability.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe::transfer {
namespace {

using namespace confinement;

constexpr uid_t rsync_user = 4294967041; // far above any range that is ever mapped or handed out
constexpr resource_limits rsync_limits{.file_size = RLIM_INFINITY,
                                       .files = 256,
                                       .memory = rlim_t{2} << 30,
                                       .processes = 256, // of all transfers together
                                       .cpu_seconds = RLIM_INFINITY};

/// A directory of a volume becomes a mount of its own, so that nothing leads out of it. A detached mount is used as is.
outcome<unique_fd> tree_mount(const unique_fd& tree, bool writable) {
  unique_fd mount{open_tree(tree.get(), "", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH)};
  if (!mount && errno == EINVAL) mount.reset(fcntl(tree.get(), F_DUPFD_CLOEXEC, 0));
  TRY(check(bool{mount}, "open_tree"));
  TRY(restrict_mount(mount, data_attributes | MOUNT_ATTR_NOSYMFOLLOW | (writable ? 0 : MOUNT_ATTR_RDONLY)));
  return mount;
}

/// Closes `tree`, which would lead back into the host's tree.
outcome<void> enter_rsync_root(unique_fd tree, bool writable) {
  auto root = TRY(new_mount("tmpfs", {{"size", "64k"}, {"mode", "0755"}}, MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV));
  auto mounts = TRY(copy_host_paths(root, {"/usr", "/lib", "/lib64"}));
  auto program = TRY(copy_mount(AT_FDCWD, "/proc/self/exe", system_attributes));
  auto volume = TRY(tree_mount(tree, writable));
  mounts.push_back({own_path, std::move(program)});
  mounts.push_back({"/tree", std::move(volume)});
  TRY(enter_root(root, mounts));
  return check(chdir("/tree") == 0, "chdir");
}

outcome<void> keep_only(std::initializer_list<int> capabilities) {
  return drop_rights(rsync_user, rsync_user, capabilities, after_exec::keep_capabilities);
}

outcome<void> drop_rights_for(tree_use how) {
  if (how == tree_use::read) return keep_only({CAP_DAC_READ_SEARCH});
  if (how == tree_use::read_attributes) return keep_only({CAP_DAC_READ_SEARCH, CAP_SYS_ADMIN});
  if (how == tree_use::write_attributes) return keep_only({CAP_DAC_READ_SEARCH, CAP_SYS_ADMIN, CAP_FOWNER, CAP_FSETID});
  return keep_only({CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, CAP_FSETID, CAP_SETFCAP, CAP_MKNOD});
}

} // namespace

// On NFS, rsync would need root's effective user ID, with which it could signal the host's processes.
outcome<void> confine(unique_fd tree, tree_use how) {
  umask(0);
  const bool writes = how == tree_use::write || how == tree_use::write_attributes, on_nfs = is_on_nfs(tree.get());
  TRY(enter_rsync_root(std::move(tree), writes));
  TRY(limit(rsync_limits));
  TRY(drop_rights_for(how));
  if (on_nfs && access(".", writes ? W_OK : R_OK) != 0)
    return fail(fault::unsupported, "The NFS server refuses the unprivileged user that transfers files to and from "
                                    "other servers; use a local storage pool for the transfer, or a backup file");
  return {};
}

outcome<void> allow_manifest_calls_only() {
  constexpr int allowed[] = {SYS_read,       SYS_write,      SYS_lseek,      SYS_close,     SYS_fcntl,
                             SYS_openat,     SYS_fstat,      SYS_newfstatat, SYS_statx,     SYS_getdents64,
                             SYS_readlinkat, SYS_llistxattr, SYS_lgetxattr,  SYS_lsetxattr, SYS_lremovexattr,
                             SYS_brk,        SYS_mmap,       SYS_munmap,     SYS_mremap,    SYS_futex,
                             SYS_getrandom,  SYS_exit_group};
  call_filter calls;
  calls.allow(allowed);
#ifdef SYS_readlink
  calls.answer(SYS_readlink, SECCOMP_RET_ALLOW);
#endif
  return calls.install();
}

} // namespace troupe::transfer
