#include "backends/storage/tree.hpp"
#include "backends/storage/tree_walk.hpp"

#include <set>

namespace troupe {

outcome<uint64_t> tree_usage(int directory) {
  unique_fd top{openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!top) return fail_errno(errno, "Cannot read the directory of the volume");
  uint64_t bytes = 0;
  std::set<std::pair<dev_t, ino_t>> linked;
  auto count_file = [&](const tree_entry& entry) -> outcome<unique_fd> {
    struct stat facts;
    if (fstatat(entry.parent, entry.name, &facts, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT) != 0) return unique_fd{};
    // Opening fails for a mount point and for a directory that was just deleted. Neither counts.
    if (S_ISDIR(facts.st_mode)) return unique_fd{open_below(entry.parent, entry.name, O_RDONLY | O_NOATIME)};
    if (facts.st_nlink <= 1 || linked.insert({facts.st_dev, facts.st_ino}).second)
      bytes += static_cast<uint64_t>(facts.st_blocks) * 512;
    return unique_fd{};
  };
  auto count_directory = [&](const tree_entry&, int fd) {
    if (struct stat facts; fstat(fd, &facts) == 0) bytes += static_cast<uint64_t>(facts.st_blocks) * 512;
    return outcome<void>{};
  };
  return walk_tree(std::move(top), count_file, count_directory).map([&] { return bytes; });
}

} // namespace troupe
