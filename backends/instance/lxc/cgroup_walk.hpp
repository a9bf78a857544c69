#pragma once

#include "backends/storage/tree_walk.hpp"

#include <climits>
#include <string>

namespace troupe::lxc {

/// Calls `each(entry, directory)` for the cgroup at `path` and all below it, children first. A guest can nest cgroups
/// until their paths exceed PATH_MAX, so `directory` is a short path that is valid during the call only. Cgroups that
/// are removed meanwhile are skipped.
template <class Each>
void each_cgroup(const std::string& path, Each each) {
  constexpr int flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
  unique_fd top{::open(path.c_str(), flags)};
  if (!top) return;
  auto open_child = [](const tree_entry& entry) -> outcome<unique_fd> {
    return unique_fd{entry.type == DT_DIR ? ::openat(entry.parent, entry.name, flags) : -1};
  };
  static_cast<void>(walk_tree(std::move(top), open_child, [&](const tree_entry& entry, int group) {
    each(entry, "/proc/self/fd/" + std::to_string(group));
    return outcome<void>{};
  }));
}

} // namespace troupe::lxc
