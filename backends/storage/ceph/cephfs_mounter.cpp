#include "backends/storage/ceph/cephfs_mounter.hpp"

#include "backends/storage/ceph/ceph_driver.hpp"
#include "backends/storage/run_program.hpp"
#include "runtime/base/text.hpp"

#include <climits>

namespace troupe {
namespace {

bool is_cephfs_source(std::string_view source) {
  auto is_step = [](std::string_view part) { return part == "." || part == ".." || part == ".snap"; };
  return is_well_formed(ceph_name, source.substr(0, source.find('/'))) && source.size() < PATH_MAX &&
         !has_control_characters(source) && std::ranges::none_of(split(source, '/'), is_step);
}

class kernel_mounter final : public cephfs_mounter {
public:
  bool is_supported() const override {
    return is_installed("mount.ceph") &&
           (access("/sys/module/ceph", F_OK) == 0 || run_program({"modprobe", "--dry-run", "ceph"}));
  }

  // mount.ceph finds the monitors and hands the key to the kernel. A new file system has no active MDS for a moment.
  // With recover_session, an evicted mount drops its cache and connects again.
  outcome<void> mount(const cephfs_site& site, const std::string& target) const override {
    auto options = "name=" + site.user + ",conf=/etc/ceph/" + site.cluster + ".conf,mds_namespace=" + site.file_system +
                   ",norequire_active_mds,mount_timeout=30,recover_session=clean" + (site.fscache ? ",fsc" : "") +
                   (site.is_own_client ? ",noshare" : "");
    auto mounted = run_program({"mount.ceph", ':' + site.path, target, "-n", "-o", options});
    if (mounted) return {};
    auto& said = mounted.error().message;
    return fail(said.find("mount error 2 ") == said.npos ? fault::backend_failed : fault::not_found,
                "Cannot mount " + site.path + " of the CephFS " + site.file_system + ": " + said);
  }
};

} // namespace

constexpr value_form cephfs_source{"string", "FILE_SYSTEM or FILE_SYSTEM/PATH, without . and ..", is_cephfs_source};

cephfs_site cephfs_site_of(std::string cluster, std::string user, std::string_view source) {
  auto name = source.substr(0, source.find('/'));
  return {std::move(cluster), std::move(user), std::string{name},
          '/' + joined(split_nonempty(source.substr(name.size()), '/'), "/")};
}

const cephfs_mounter& kernel_cephfs() {
  static const kernel_mounter mounter;
  return mounter;
}

} // namespace troupe
