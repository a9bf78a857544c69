// CephFS mounts for a kernel without that client.
#include "backends/storage/ceph/cephfs_mounter.hpp"
#include "backends/storage/run_program.hpp"

namespace troupe {
namespace {

class fuse_mounter final : public cephfs_mounter {
public:
  bool is_supported() const override { return is_installed("ceph-fuse"); }

  // The kernel checks permissions, as with its own client. An evicted mount fails all calls, and the driver replaces
  // it: with client_reconnect_stale, ceph-fuse 16 can leave a request of the old session waiting forever.
  outcome<void> mount(const cephfs_site& site, const std::string& target) const override {
    auto mounted =
        run_program({"ceph-fuse", "--cluster", site.cluster, "--id", site.user, "--client_fs", site.file_system,
                     "--client_mountpoint", site.path, "--client_mount_timeout=30", "--fuse_default_permissions=true",
                     "--fuse_require_active_mds=false", "--no-mon-config", target});
    if (mounted) return {};
    bool is_missing = mounted.error().message.find("(2) No such file") != std::string::npos;
    return fail(is_missing ? fault::not_found : fault::backend_failed, mounted.error().message);
  }
};

} // namespace

const cephfs_mounter& host_cephfs_mounter() {
  static const fuse_mounter mounter;
  return mounter;
}

} // namespace troupe
