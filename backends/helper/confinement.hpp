#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <string>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/types.h>
#include <vector>

#ifndef MOUNT_ATTR_NOSYMFOLLOW
#define MOUNT_ATTR_NOSYMFOLLOW 0x00200000
#endif

// The building blocks of the sandboxes around the archive helpers, qemu-img, rsync and QEMU.
namespace troupe::confinement {

constexpr uint64_t system_attributes = MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV;
constexpr uint64_t data_attributes = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC;

/// An error with errno unless `good`.
outcome<void> check(bool good, std::string_view what);

/// A detached mount of a new file system.
outcome<unique_fd> new_mount(const char* type, std::initializer_list<std::pair<const char*, const char*>> options,
                             uint64_t attributes);
/// Adds attributes to a detached mount, and makes it private.
outcome<void> restrict_mount(const unique_fd& mount, uint64_t attributes);
/// A detached copy of the mount at a file or directory. Works only in the mount namespace that holds the original.
outcome<unique_fd> copy_mount(int at, const std::string& path, uint64_t attributes);

/// A detached mount and its absolute path in the new root.
struct mount_point {
  std::string path;
  unique_fd mount;
};
/// Read-only copies of those `paths` that the host has. Symlinks (of a merged /usr) are recreated in `root` instead.
outcome<std::vector<mount_point>> copy_host_paths(const unique_fd& root, const std::vector<std::string>& paths);
/// Creates the mount point with its parents, and mounts. For use within `enter_root`.
outcome<void> attach(const unique_fd& root, const mount_point& point);

/// Makes `root`, with `mounts` in it, the read-only root of new namespaces in which nothing else is visible.
/// `populate` runs with `root` as its working directory while that is still writable.
outcome<void> enter_root(const unique_fd& root, const std::vector<mount_point>& mounts,
                         const std::function<outcome<void>()>& populate = {});

struct resource_limits {
  rlim_t file_size = 0;
  rlim_t files = 512;
  rlim_t memory = rlim_t{1} << 30;
  rlim_t processes = 0; // of all with that user ID
  rlim_t cpu_seconds = 3600;
};
/// Never raises a hard limit. Leaves the CPU time and the file size alone if they are RLIM_INFINITY.
outcome<void> limit(const resource_limits& most);

enum class after_exec : uint8_t { lose_capabilities, keep_capabilities };
enum class file_identity : uint8_t { own, root }; // an exec makes it `own` again
/// Changes the identity, and gives up every capability but `kept` and every way to gain more.
outcome<void> drop_rights(uid_t user, gid_t group, std::initializer_list<int> kept,
                          after_exec then = after_exec::lose_capabilities, file_identity files = file_identity::own);

/// Gives up the capabilities of the calling thread alone.
outcome<void> drop_capabilities();

/// Dies with `parent`, also if that is gone already. A change of identity undoes this.
outcome<void> die_with(pid_t parent);

} // namespace troupe::confinement
