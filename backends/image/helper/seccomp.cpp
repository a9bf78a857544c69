#include "backends/helper/call_filter.hpp"
#include "backends/image/helper/confine.hpp"
#include "backends/image/helper/confine_program.hpp"

#include <cerrno>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

namespace troupe::unpack {
namespace {

constexpr int allowed[] = {
    // data
    SYS_read, SYS_pread64, SYS_write, SYS_pwrite64, SYS_lseek, SYS_ftruncate, SYS_sync_file_range, SYS_syncfs,
    SYS_close,
    // the tree below the root
    SYS_openat, SYS_openat2, SYS_mkdirat, SYS_mknodat, SYS_symlinkat, SYS_linkat, SYS_unlinkat, SYS_fchown,
    SYS_fchownat, SYS_fchmod, SYS_fchmodat, SYS_utimensat, SYS_fsetxattr, SYS_fstat, SYS_newfstatat, SYS_statx};

constexpr int allowed_to_all_threads[] = {
    // memory and the end
    SYS_mmap, SYS_munmap, SYS_mremap, SYS_mprotect, SYS_brk, SYS_futex, SYS_exit, SYS_exit_group,
    // what libraries ask in passing
    SYS_clock_gettime, SYS_getrandom, SYS_gettid, SYS_getpid, SYS_tgkill, SYS_rt_sigprocmask, SYS_rt_sigaction,
    SYS_rt_sigreturn, SYS_restart_syscall, SYS_sched_yield, SYS_sysinfo};

constexpr int allowed_to_codecs[] = {SYS_pread64, SYS_write, SYS_madvise, SYS_set_robust_list, SYS_rseq};

constexpr int allowed_to_writers[] = {SYS_fchdir, SYS_lsetxattr};

constexpr int allowed_to_receivers[] = {SYS_renameat2, SYS_lremovexattr};

constexpr int allowed_to_readers[] = {SYS_getdents64, SYS_readlinkat, SYS_flistxattr, SYS_fgetxattr,
                                      SYS_fcntl,      SYS_fchdir,     SYS_llistxattr, SYS_lgetxattr};

constexpr int allowed_to_programs[] = {
    // files
    SYS_read,
    SYS_pread64,
    SYS_readv,
    SYS_preadv,
    SYS_preadv2,
    SYS_write,
    SYS_pwrite64,
    SYS_writev,
    SYS_pwritev,
    SYS_pwritev2,
    SYS_lseek,
    SYS_ftruncate,
    SYS_fallocate,
    SYS_fsync,
    SYS_fdatasync,
    SYS_sync_file_range,
    SYS_fadvise64,
    SYS_copy_file_range,
    SYS_openat,
    SYS_close,
    SYS_close_range,
    SYS_fstat,
    SYS_newfstatat,
    SYS_statx,
    SYS_fstatfs,
    SYS_statfs,
    SYS_faccessat,
    SYS_faccessat2,
    SYS_readlinkat,
    SYS_getdents64,
    SYS_fcntl,
    SYS_dup,
    SYS_dup3,
    SYS_pipe2,
    SYS_getcwd,
    // waiting
    SYS_ppoll,
    SYS_pselect6,
    SYS_epoll_create1,
    SYS_epoll_ctl,
    SYS_epoll_pwait,
    SYS_eventfd2,
    SYS_signalfd4,
    SYS_timerfd_create,
    SYS_timerfd_settime,
    SYS_nanosleep,
    SYS_clock_nanosleep,
    // memory, threads, the end
    SYS_mmap,
    SYS_munmap,
    SYS_mremap,
    SYS_mprotect,
    SYS_madvise,
    SYS_brk,
    SYS_futex,
    SYS_set_robust_list,
    SYS_rseq,
    SYS_set_tid_address,
    SYS_membarrier,
    SYS_sched_getaffinity,
    SYS_sched_yield,
    SYS_execve,
    SYS_exit,
    SYS_exit_group,
    // what libraries ask in passing
    SYS_clock_gettime,
    SYS_clock_getres,
    SYS_gettimeofday,
    SYS_getrandom,
    SYS_gettid,
    SYS_getpid,
    SYS_getppid,
    SYS_getuid,
    SYS_geteuid,
    SYS_getgid,
    SYS_getegid,
    SYS_getrusage,
    SYS_tgkill,
    SYS_rt_sigprocmask,
    SYS_rt_sigaction,
    SYS_rt_sigreturn,
    SYS_sigaltstack,
    SYS_restart_syscall,
    SYS_sysinfo,
    SYS_uname,
    SYS_prlimit64,
#if defined(__x86_64__)
    SYS_arch_prctl,
    SYS_open,
    SYS_stat,
    SYS_lstat,
    SYS_access,
    SYS_readlink,
    SYS_dup2,
    SYS_pipe,
    SYS_poll,
    SYS_select,
    SYS_epoll_wait,
    SYS_eventfd,
    SYS_time,
#endif
};

} // namespace

outcome<void> allow_file_calls_only(tree_access how) {
  confinement::call_filter calls;
  calls.allow(allowed);
  calls.allow(allowed_to_all_threads);
  calls.allow_with(SYS_madvise, 2, {MADV_DONTNEED, MADV_HUGEPAGE}); // CAP_SYS_ADMIN could poison the host's pages
  how == tree_access::read ? calls.allow(allowed_to_readers) : calls.allow(allowed_to_writers);
  if (how == tree_access::write || how == tree_access::restore)
    calls.allow_with(SYS_ioctl, 1, {FS_IOC_GETFLAGS, FS_IOC_SETFLAGS}); // turn_off_cow
  if (how == tree_access::receive) {
    calls.allow(allowed_to_receivers);
    calls.allow_with(SYS_ioctl, 1, {FICLONERANGE}); // the sharing of extents
    calls.allow_with(SYS_fallocate, 1, {FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE});
  }
  return calls.install();
}

outcome<void> allow_codec_calls_only() {
  constexpr unsigned long thread = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SYSVSEM | CLONE_SIGHAND | CLONE_THREAD |
                                   CLONE_SETTLS | CLONE_PARENT_SETTID | CLONE_CHILD_CLEARTID;
  confinement::call_filter calls;
  calls.allow(allowed_to_codecs);
  calls.allow(allowed_to_all_threads);
  calls.allow_with(SYS_clone, 0, {thread});
  calls.answer(SYS_clone3, SECCOMP_RET_ERRNO | ENOSYS);
  return calls.install();
}

outcome<void> allow_program_calls_only() {
  confinement::call_filter calls;
  calls.allow(allowed_to_programs);
  calls.allow_with_bit(SYS_clone, 0, CLONE_THREAD);     // threads, no processes and no namespaces
  calls.answer(SYS_clone3, SECCOMP_RET_ERRNO | ENOSYS); // its flags cannot be seen: then clone is used
  calls.allow_with(SYS_prctl, 0, {PR_SET_NAME});        // the death signal stays
  return calls.install();
}

} // namespace troupe::unpack
