#pragma once

#include "messages/unique_fd.hpp"

#include <cstdint>
#include <string>
#include <vector>

namespace troupe {

/// Opens a path of the host. Where `folder` is not empty it is somebody's who may put links there: nothing on the way
/// leads out of it. errno is set on failure. `user`: the UID, GID and groups whose permissions apply below it; empty:
/// the caller's.
unique_fd open_beneath(const std::string& path, const std::string& folder, int flags,
                       const std::vector<uint32_t>& user = {});

/// For the source of a helper's MountView.
template <class Mount>
unique_fd open_source_of(Mount mount, int flags) {
  std::vector<uint32_t> user;
  for (auto id : mount.getUser()) user.push_back(id);
  return open_beneath(mount.getSource().cStr(), mount.getBeneath().cStr(), flags, user);
}

} // namespace troupe
