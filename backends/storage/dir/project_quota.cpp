#include "backends/storage/dir/project_quota.hpp"

#include "backends/storage/tree.hpp"
#include "backends/storage/tree_walk.hpp"
#include "runtime/base/uuid.hpp"

#include <cerrno>
#include <fcntl.h>
#include <linux/dqblk_xfs.h>
#include <linux/fs.h>
#include <linux/quota.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr uint64_t block = 1024; // of limits, whatever the file system's is

long control(int directory, int command, uint32_t project, void* data) noexcept {
  return syscall(SYS_quotactl_fd, directory, QCMD(command, PRJQUOTA), project, data);
}

/// 0: none.
uint32_t project_of(int directory) noexcept {
  fsxattr facts{};
  return ioctl(directory, FS_IOC_FSGETXATTR, &facts) == 0 ? facts.fsx_projid : 0;
}

bool join_project(int file, uint32_t project, bool is_directory = true) noexcept {
  fsxattr facts{};
  if (ioctl(file, FS_IOC_FSGETXATTR, &facts) != 0) return false;
  facts.fsx_projid = project;
  if (is_directory) facts.fsx_xflags |= FS_XFLAG_PROJINHERIT; // what is made in it belongs to the project, too
  return ioctl(file, FS_IOC_FSSETXATTR, &facts) == 0;
}

/// Other pools, daemons and tools may have projects on the same file system, and nobody keeps a list: any number that
/// nothing belongs to and nothing was said of will do.
outcome<uint32_t> free_project(int directory) {
  for (int tries = 0; tries < 100; ++tries) {
    uint32_t project = (random_number() >> 1) | 1 << 16; // small ones are people's own
    if_dqblk known{};
    if (control(directory, Q_GETQUOTA, project, &known) != 0 && errno != ENOENT && errno != ESRCH)
      return fail_errno(errno, "Cannot read the project quota");
    if (known.dqb_curspace == 0 && known.dqb_curinodes == 0 && known.dqb_bhardlimit == 0) return project;
  }
  return fail(fault::backend_failed, "No free quota project ID was found for the volume");
}

outcome<void> bring_along(unique_fd directory, uint32_t project) {
  return walk_tree(std::move(directory), [project](const tree_entry& entry) -> outcome<unique_fd> {
    if (entry.type != DT_DIR && entry.type != DT_REG) return unique_fd{};
    bool file = entry.type == DT_REG;
    unique_fd below{file ? openat(entry.parent, entry.name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
                         : open_below(entry.parent, entry.name, O_RDONLY)};
    if (!below) return unique_fd{}; // a mount, or gone
    if (!join_project(below.get(), project, !file))
      return fail_errno(errno, "Cannot assign a file to the volume's quota project");
    return file ? unique_fd{} : std::move(below);
  });
}

} // namespace

bool has_project_quotas(int directory) noexcept {
  fs_quota_stat facts{};
  return control(directory, Q_XGETQSTAT, 0, &facts) == 0 && (facts.qs_flags & FS_QUOTA_PDQ_ENFD) != 0;
}

outcome<void> make_project(int directory) {
  if (project_of(directory) != 0) return {};
  auto project = free_project(directory);
  if (!project) return tl::unexpected{project.error()};
  unique_fd top{openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!top) return fail_errno(errno, "Cannot read the directory of the volume");
  if (auto done = bring_along(std::move(top), *project); !done) return done;
  // The top last: it tells that all the others are.
  return join_project(directory, *project) ? outcome<void>{}
                                           : fail_errno(errno, "Cannot assign a quota project to the volume");
}

outcome<void> limit_project(int directory, uint64_t bytes) {
  auto project = project_of(directory);
  if (project == 0 && bytes == 0) return {};
  if (project == 0) return fail(fault::unsupported, "The volume has no quota project, and so no limit");
  if_dqblk wanted{};
  wanted.dqb_valid = QIF_BLIMITS;
  wanted.dqb_bhardlimit = (bytes + block - 1) / block;
  if (control(directory, Q_SETQUOTA, project, &wanted) != 0)
    return fail_errno(errno, "Cannot limit the size of the volume");
  return {};
}

std::optional<uint64_t> project_usage(int directory) noexcept {
  auto project = project_of(directory);
  if_dqblk known{};
  if (project == 0 || control(directory, Q_GETQUOTA, project, &known) != 0) return std::nullopt;
  return known.dqb_curspace;
}

} // namespace troupe
