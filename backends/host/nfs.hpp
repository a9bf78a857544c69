#pragma once

#include <linux/magic.h>
#include <sys/vfs.h>

namespace troupe {

/// NFS differs in two ways. Its server checks permissions by the file system user ID, and knows nothing of the
/// client's capabilities. And `copy_file_range` can wait forever for a callback that a network outage has broken.
inline bool is_on_nfs(int file) {
  struct statfs found {};
  return fstatfs(file, &found) == 0 && found.f_type == NFS_SUPER_MAGIC;
}

} // namespace troupe
