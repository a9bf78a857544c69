#pragma once

#include "backends/instance/id_maps.hpp"
#include "messages/error.hpp"
#include "messages/helper.capnp.h"
#include "messages/unique_fd.hpp"

#include <string>
#include <sys/types.h>

namespace troupe::lxc {

struct file_owner {
  uid_t uid = 0;
  gid_t gid = 0;
};
inline file_owner root_in(const id_maps& maps) { return {host_id(maps.uids, 0), host_id(maps.gids, 0)}; }

/// An instance's root file system as this process sees it.
struct root_view {
  std::string path;      // the directory that is "/" inside
  file_owner owner = {}; // the guest's root in this view
};

/// Acts on files as `owner`, with all capabilities, until the end of the scope.
class file_identity {
public:
  explicit file_identity(file_owner owner);
  ~file_identity();
  file_identity(const file_identity&) = delete;
  file_identity& operator=(const file_identity&) = delete;
};

/// Those that a boot is asked for, or that a running instance has (`process`: its init); empty: it is privileged.
id_maps maps_of(schema::RootView::Reader root);
id_maps maps_of_process(pid_t process);

/// For a boot, in a mount namespace of this process, which vanishes with the monitor that is forked from it. Needs
/// nothing of the host's mounts afterwards. `unsupported` when the kernel cannot map ids of overlay layers.
outcome<root_view> assemble_for_boot(const std::string& stage, schema::RootView::Reader root);

/// Whether what one of these two made can be written: without room for a folder of its own overlayfs mounts all the
/// same, read-only, and stays so when there is room again.
outcome<void> check_writable(const std::string& stage, schema::RootView::Reader root, const root_view& view);

/// For file access while the instance is down: IDs are as stored on disk. `writable` false leaves the layers untouched.
outcome<root_view> assemble_for_files(const std::string& stage, schema::RootView::Reader root, bool writable);

} // namespace troupe::lxc
