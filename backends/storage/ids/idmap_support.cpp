#include "backends/storage/dir/overlay_probe.hpp"
#include "backends/storage/ids/disk_ids.hpp"

#include <cerrno>
#include <fcntl.h>
#include <linux/magic.h>
#include <mutex>
#include <sys/mount.h>
#include <sys/vfs.h>

namespace troupe {

outcome<bool> supports_idmapped_mounts(const std::string& directory) {
  static std::mutex lock;
  // By file system type. CephFS accepts the mount, but writing through it fails unless the MDS supports that too.
  static std::map<decltype(statfs::f_type), bool> known{{CEPH_SUPER_MAGIC, false}};
  auto failed = [&] { return fail_errno(errno, "Cannot test for idmapped mounts on " + directory); };
  struct statfs facts {};
  if (statfs(directory.c_str(), &facts) != 0) return failed();
  if (std::lock_guard guard{lock}; known.contains(facts.f_type)) return known[facts.f_type];
  auto user_namespace = make_probe_namespace();
  if (!user_namespace) return failed();
  unique_fd tree{open_tree(AT_FDCWD, directory.c_str(), OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC)};
  if (!tree) return failed();
  mount_attr change{};
  change.attr_set = MOUNT_ATTR_IDMAP;
  change.userns_fd = static_cast<uint64_t>(user_namespace.get());
  bool works = mount_setattr(tree.get(), "", AT_EMPTY_PATH, &change, sizeof change) == 0;
  if (!works && errno == EPERM) return false; // only this mount: it is idmapped already, or belongs to an outer host
  if (!works && errno != EINVAL) return failed();
  std::lock_guard guard{lock};
  return known[facts.f_type] = works;
}

} // namespace troupe
