#include "backends/helper/confinement.hpp"

#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <csignal>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <sched.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe::confinement {
namespace {

outcome<void> create_parents(const unique_fd& root, const std::string& path) {
  for (size_t at = path.find('/', 1); at != path.npos; at = path.find('/', at + 1))
    TRY(check(mkdirat(root.get(), path.substr(1, at - 1).c_str(), 0755) == 0 || errno == EEXIST, path));
  return {};
}

outcome<void> lower_limit(__rlimit_resource_t resource, rlim_t wanted) {
  rlimit limits{};
  TRY(check(getrlimit(resource, &limits) == 0, "getrlimit"));
  limits.rlim_cur = limits.rlim_max = std::min(limits.rlim_max, wanted); // we may lack the right to raise it
  return check(setrlimit(resource, &limits) == 0, "setrlimit");
}

outcome<void> set_capabilities(const std::vector<int>& wanted, bool inheritable) {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct sets[2]{};
  for (int c : wanted) {
    auto& set = sets[CAP_TO_INDEX(c)];
    set.effective = set.permitted |= CAP_TO_MASK(c);
    if (inheritable) set.inheritable = set.permitted;
  }
  return check(syscall(SYS_capset, &header, sets) == 0, "capabilities");
}

// These calls report no error: they return the previous ID.
outcome<void> access_files_as_root(std::vector<int> capabilities) {
  capabilities.insert(capabilities.end(), {CAP_SETUID, CAP_SETGID});
  TRY(set_capabilities(capabilities, false));
  setfsgid(0);
  setfsuid(0);
  return check(setfsgid(0) == 0 && setfsuid(0) == 0, "file system identity");
}

} // namespace

outcome<void> check(bool good, std::string_view what) {
  if (int number = errno; !good) return fail_errno(number, "Cannot set up the sandbox: " + std::string{what});
  return {};
}

outcome<unique_fd> new_mount(const char* type, std::initializer_list<std::pair<const char*, const char*>> options,
                             uint64_t attributes) {
  unique_fd context{fsopen(type, FSOPEN_CLOEXEC)};
  TRY(check(bool{context}, type));
  for (auto [name, value] : options)
    TRY(check(fsconfig(context.get(), FSCONFIG_SET_STRING, name, value, 0) == 0, type));
  TRY(check(fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) == 0, type));
  unique_fd mount{fsmount(context.get(), FSMOUNT_CLOEXEC, static_cast<unsigned>(attributes))};
  TRY(check(bool{mount}, type));
  return mount;
}

outcome<void> restrict_mount(const unique_fd& mount, uint64_t attributes) {
  mount_attr wanted{.attr_set = attributes, .propagation = MS_PRIVATE};
  return check(mount_setattr(mount.get(), "", AT_EMPTY_PATH, &wanted, sizeof wanted) == 0, "mount_setattr");
}

outcome<unique_fd> copy_mount(int at, const std::string& path, uint64_t attributes) {
  unique_fd mount{open_tree(at, path.c_str(), OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH)};
  TRY(check(bool{mount}, path.empty() ? std::string_view{"open_tree"} : path));
  TRY(restrict_mount(mount, attributes));
  return mount;
}

outcome<std::vector<mount_point>> copy_host_paths(const unique_fd& root, const std::vector<std::string>& paths) {
  std::vector<mount_point> out;
  for (auto& path : paths) {
    struct stat found {};
    if (lstat(path.c_str(), &found) != 0) continue;
    if (S_ISLNK(found.st_mode)) {
      char target[PATH_MAX] = {};
      TRY(check(readlink(path.c_str(), target, sizeof target - 1) > 0, path));
      TRY(create_parents(root, path));
      TRY(check(symlinkat(target, root.get(), path.c_str() + 1) == 0, path));
    } else {
      auto mount = TRY(copy_mount(AT_FDCWD, path, system_attributes));
      out.push_back({path, std::move(mount)});
    }
  }
  return out;
}

outcome<void> attach(const unique_fd& root, const mount_point& point) {
  const char* name = point.path.c_str() + 1;
  struct stat found {};
  TRY(check(fstat(point.mount.get(), &found) == 0, name));
  TRY(create_parents(root, point.path));
  int created = S_ISDIR(found.st_mode) ? mkdirat(root.get(), name, 0755) : mknodat(root.get(), name, S_IFREG | 0500, 0);
  TRY(check(created == 0 || errno == EEXIST, name));
  return check(move_mount(point.mount.get(), "", root.get(), name, MOVE_MOUNT_F_EMPTY_PATH) == 0, name);
}

outcome<void> enter_root(const unique_fd& root, const std::vector<mount_point>& mounts,
                         const std::function<outcome<void>()>& populate) {
  TRY(check(unshare(CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWIPC | CLONE_NEWUTS | CLONE_NEWCGROUP) == 0, "unshare"));
  // Slave, not private: while we still hold copies of the host's mounts, unmounting there must reach them.
  TRY(check(mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) == 0, "mount"));
  // pivot_root needs the new root attached somewhere; what it hides does not matter.
  TRY(check(move_mount(root.get(), "", AT_FDCWD, "/proc", MOVE_MOUNT_F_EMPTY_PATH) == 0, "move_mount"));
  TRY(check(fchdir(root.get()) == 0, "fchdir"));
  if (populate) TRY(populate());
  for (auto& each : mounts) TRY(attach(root, each));
  mount_attr read_only{.attr_set = MOUNT_ATTR_RDONLY};
  TRY(check(mount_setattr(root.get(), "", AT_EMPTY_PATH, &read_only, sizeof read_only) == 0, "mount_setattr"));
  TRY(check(syscall(SYS_pivot_root, ".", ".") == 0, "pivot_root"));
  TRY(check(umount2(".", MNT_DETACH) == 0, "umount"));
  return check(chdir("/") == 0, "chdir");
}

outcome<void> limit(const resource_limits& most) {
  if (most.cpu_seconds != RLIM_INFINITY) TRY(lower_limit(RLIMIT_CPU, most.cpu_seconds));
  if (most.file_size != RLIM_INFINITY) TRY(lower_limit(RLIMIT_FSIZE, most.file_size));
  std::signal(SIGXFSZ, SIG_IGN); // the write fails instead
  TRY(lower_limit(RLIMIT_CORE, 0));
  TRY(lower_limit(RLIMIT_MSGQUEUE, 0));
  TRY(lower_limit(RLIMIT_NOFILE, most.files));
  TRY(lower_limit(RLIMIT_AS, most.memory));
  return lower_limit(RLIMIT_NPROC, most.processes);
}

outcome<void> drop_rights(uid_t user, gid_t group, std::initializer_list<int> kept, after_exec then,
                          file_identity files) {
  const bool ambient = then == after_exec::keep_capabilities;
  for (int c = 0; prctl(PR_CAPBSET_READ, c) >= 0; ++c)
    if (!ambient || std::ranges::count(kept, c) == 0) TRY(check(prctl(PR_CAPBSET_DROP, c) == 0, "capability bounds"));
  TRY(check(prctl(PR_SET_KEEPCAPS, 1) == 0 && setgroups(0, nullptr) == 0 && setresgid(group, group, group) == 0 &&
                setresuid(user, user, user) == 0,
            "identity"));
  if (files == file_identity::root) TRY(access_files_as_root(kept));
  TRY(set_capabilities(kept, ambient));
  for (int c : kept)
    if (ambient) TRY(check(prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, c, 0, 0) == 0, "ambient capabilities"));
  return check(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "no new privileges");
}

outcome<void> drop_capabilities() { return set_capabilities({}, false); }

outcome<void> die_with(pid_t parent) {
  TRY(check(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0, "death signal"));
  if (getppid() != parent) return fail(fault::cancelled, "The daemon has exited");
  return {};
}

} // namespace troupe::confinement
