#include "backends/instance/lxc/helper/lxcfs_view.hpp"

#include "backends/instance/helper/confined.hpp"
#include "backends/instance/lxc/helper/leader.hpp"
#include "backends/instance/lxc/lxcfs_mounts.hpp"
#include "backends/instance/lxc/places.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "messages/config_map.hpp"
#include "messages/descriptors.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

unique_fd clone_tree(const std::string& path) {
  constexpr unsigned flags = OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_RECURSIVE;
  return unique_fd{static_cast<int>(::syscall(SYS_open_tree, AT_FDCWD, path.c_str(), flags))};
}

bool attach_tree(int tree, int target) {
  constexpr unsigned flags = MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH;
  return ::syscall(SYS_move_mount, tree, "", target, "", flags) == 0;
}

/// `take`: with the folder of the tree, among the mounts of the shelf.
template <class Take>
void at_shelf(const job_context& job, uint64_t tree, Take take) {
  unique_fd own{::open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC)};
  if (tree == 0 || job.fds.empty() || !own || ::setns(job.fds[0].get(), CLONE_NEWNS) < 0) return;
  take(job.stage + "/" + std::to_string(tree));
  if (::setns(own.get(), CLONE_NEWNS) < 0) ::_exit(1); // a container must not begin with other mounts than the host's
}

/// A monitor has mounts of its own, by which its container boots anew when it reboots from inside.
void renew_stage(pid_t monitor, const std::string& stage, int tree) {
  unique_fd process{static_cast<int>(::syscall(SYS_pidfd_open, monitor, 0))};
  auto mounts = read_mounts(read_small("/proc/" + std::to_string(monitor) + "/mountinfo"));
  if (!process || ::setns(process.get(), CLONE_NEWNS) < 0) return;
  struct statx made {};
  bool own =
      ::statx(AT_FDCWD, stage.c_str(), 0, STATX_TYPE, &made) == 0 && (made.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
  if (!own) return; // it has gone, and this is the host's folder
  ::umount2((stage + staged_lxcfs).c_str(), MNT_DETACH);
  for (auto& row : mounts) // the host's, which the monitor began with: where mounts are private, only this ends it
    if (row.is_lxcfs()) ::umount2(row.path.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  if (tree >= 0) stage_lxcfs(stage, tree);
}

/// A running container's files.
class inside {
public:
  inside(pid_t leader, std::string device)
      : rows_{read_mounts(read_small("/proc/" + std::to_string(leader) + "/mountinfo"))}, device_{std::move(device)},
        proc_{open_own_descriptors()} {}

  outcome<void> enter(int leader) {
    if (::setns(leader, CLONE_NEWNS) < 0) {
      if (errno == ESRCH) return fail(fault::wrong_state, "The instance is not running any more");
      return fail_errno(errno, "Cannot enter the instance's mounts");
    }
    root_ = unique_fd{::open("/", O_PATH | O_DIRECTORY | O_CLOEXEC)};
    return root_ ? outcome<void>{} : fail_errno(errno, "Cannot open the instance's root");
  }

  /// What somebody inside has mounted there himself stays.
  outcome<void> show(const std::string& path, const unique_fd& file) {
    for (;;) {
      auto target = open_confined(root_.get(), path, O_PATH);
      auto* row = target ? mount_of(target.get()) : nullptr;
      if (row == nullptr || (row->is_lxcfs() && row->device == device_)) return {};
      if (!row->is_lxcfs()) {
        bool kernels = row->type == "proc" || row->type == "sysfs";
        if (!file || !kernels || attach_tree(file.get(), target.get())) return {};
        return fail_errno(errno, "Cannot mount lxcfs on " + path);
      }
      if (::fchdir(proc_.get()) < 0 || ::umount2(std::to_string(target.get()).c_str(), MNT_DETACH) < 0)
        return fail_errno(errno, "Cannot unmount the old lxcfs from " + path);
    }
  }

private:
  const mount_row* mount_of(int file) const {
    struct statx facts {};
    if (::statx(file, "", AT_EMPTY_PATH | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC, STATX_MNT_ID, &facts) < 0)
      return nullptr;
    auto at = std::find_if(rows_.begin(), rows_.end(), [&](auto& row) { return row.id == facts.stx_mnt_id; });
    return at == rows_.end() ? nullptr : &*at;
  }

  const std::vector<mount_row> rows_;
  const std::string device_;
  unique_fd proc_, root_;
};

} // namespace

unique_fd take_from_shelf(const job_context& job, uint64_t tree) {
  unique_fd taken;
  at_shelf(job, tree, [&](const std::string& folder) { taken = clone_tree(folder); });
  return taken;
}

void stage_lxcfs(const std::string& stage, int tree) {
  auto path = stage + staged_lxcfs;
  ::mkdir(path.c_str(), 0755);
  ::syscall(SYS_move_mount, tree, "", AT_FDCWD, path.c_str(), MOVE_MOUNT_F_EMPTY_PATH);
}

outcome<void> run_renew_lxcfs(job_context& job, schema::LxcfsJob::Renew::Reader request) {
  auto leader = open_leader(request.getLeader(), request.getHostId(), request.getIdCount());
  if (!leader) return tl::unexpected{leader.error()};
  unique_fd tree, files[std::size(lxcfs_files)];
  at_shelf(job, request.getTree(), [&](const std::string& folder) {
    tree = clone_tree(folder);
    for (size_t i = 0; i < std::size(files); ++i) files[i] = clone_tree(folder + "/" + std::string{lxcfs_files[i]});
  });
  inside container{request.getLeader(), text(request.getDevice())};
  renew_stage(read_proc(request.getLeader()).parent, job.stage, tree.get());
  tree.reset();
  job.fds.clear();
  auto done = container.enter(leader->get());
  for (size_t i = 0; done && i < std::size(files); ++i)
    done = container.show("/" + std::string{lxcfs_files[i]}, files[i]);
  return done ? send_message(job.socket, done_answer()) : done;
}

} // namespace troupe::lxc
