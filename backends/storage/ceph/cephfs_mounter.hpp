#pragma once

#include "messages/config_key.hpp"

#include <string>

namespace troupe {

/// A directory of a CephFS, and how to reach it.
struct cephfs_site {
  std::string cluster, user, file_system;
  std::string path; // absolute
  bool fscache = false;
  bool is_own_client = false; // no other mount of the host shares its session, so it can be evicted alone
};

/// "FILE_SYSTEM" or "FILE_SYSTEM/PATH".
extern const value_form cephfs_source;
/// The site of a well-formed source.
cephfs_site cephfs_site_of(std::string cluster, std::string user, std::string_view source);

/// Mounts outlive the daemon. Stateless; calls block.
class cephfs_mounter {
public:
  virtual bool is_supported() const = 0;
  /// not_found: the file system has no such directory.
  virtual outcome<void> mount(const cephfs_site& site, const std::string& target) const = 0;

protected:
  ~cephfs_mounter() = default;
};

/// The kernel's CephFS client.
const cephfs_mounter& kernel_cephfs();
/// What this program uses: the kernel's client, unless it is a program for tests.
const cephfs_mounter& host_cephfs_mounter();

} // namespace troupe
