#pragma once

// For processes that resolve a guest's paths. A link to /proc/PID/fd/N leads to whatever that descriptor has open, in
// any mount namespace, and ".." goes on from there. Such a process must hold no descriptor of a host directory.

#include "messages/unique_fd.hpp"

#include <algorithm>
#include <cstdint>
#include <fcntl.h>
#include <linux/openat2.h>
#include <span>
#include <sys/syscall.h>

namespace troupe {

/// Closes every descriptor above 2 that is not in `keep`, which it sorts; negative entries are ignored. Makes only
/// system calls, so it is safe in a process that shares its parent's memory.
inline void close_all_except(std::span<int> keep) {
  auto close_from_to = [](unsigned first, unsigned last) {
    if (first > last || ::syscall(SYS_close_range, first, last, 0) == 0) return;
    constexpr unsigned highest_in_a_helper = 1023; // a container's seccomp allowlist may lack close_range
    for (auto fd = first; fd <= std::min(last, highest_in_a_helper); ++fd) ::close(static_cast<int>(fd));
  };
  std::sort(keep.begin(), keep.end());
  unsigned next = 3;
  for (int fd : keep) {
    if (fd < static_cast<int>(next)) continue;
    close_from_to(next, static_cast<unsigned>(fd) - 1);
    next = static_cast<unsigned>(fd) + 1;
  }
  close_from_to(next, ~0U);
}

/// Opens `path` as the root of a mount of its own that is attached nowhere: ".." does not lead out of it. errno is set
/// on failure.
inline unique_fd open_detached(const char* path) {
  constexpr unsigned clone = 1; // OPEN_TREE_CLONE; <linux/mount.h> conflicts with <sys/mount.h> in some C libraries
  return unique_fd{static_cast<int>(::syscall(SYS_open_tree, AT_FDCWD, path, clone | O_CLOEXEC))};
}

/// The caller's own /proc/self/fd and nothing else of /proc. Call it in the host's mount namespace.
inline unique_fd open_own_descriptors() { return open_detached("/proc/self/fd"); }

/// open(2) that fails with ELOOP at links like /proc/PID/fd/N and /proc/PID/root.
inline unique_fd open_without_magic_links(const char* path, uint64_t flags) {
  open_how how{};
  how.flags = flags | O_CLOEXEC;
  how.resolve = RESOLVE_NO_MAGICLINKS;
  return unique_fd{static_cast<int>(::syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof how))};
}

} // namespace troupe
