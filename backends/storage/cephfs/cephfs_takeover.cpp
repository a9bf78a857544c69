#include "backends/host/replace_file.hpp"
#include "backends/storage/ceph/ceph_calls.hpp"
#include "backends/storage/cephfs/cephfs_driver.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/takeover/directory_pools.hpp"
#include "backends/storage/tree.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <filesystem>
#include <sys/stat.h>

namespace troupe {

// The volume's link exists before its directory moves, so `give_back` finds the directory after a crash.
outcome<void> cephfs_driver::adopt(const foreign_pool& from) {
  TRY(require_file_system());
  TRY(mount_root());
  TRY(make_pool_directory(root_ + "/.members"));
  TRY(make_layout());
  TRY(open());
  for (auto& volume : from.volumes) {
    content made{make_uuid_v4()};
    auto own = root_ + '/' + made.own_directory(), files = mounted(made).path;
    TRY(layout().publish(TRY(stage(made)), volume.id));
    TRY(layout().sync(volume.id));
    if (mkdir(own.c_str(), 0700) != 0) return fail_errno(errno, "Cannot create " + own);
    TRY(move_durably(root_ + "/custom/" + volume.name, files));
    TRY(set_ceph_attribute(own, "ceph.dir.subvolume", "1"));
    TRY(limit_volume(volume.id, volume.size));
    TRY(set_ceph_attribute(files, "ceph.quota.max_bytes", "0"));
    name_as_lxd(volume.id, made, true);
  }
  return close();
}

outcome<void> cephfs_driver::give_back(const foreign_pool& to) {
  if (access(place_.directory.c_str(), F_OK) != 0) return {};
  TRY(require_file_system());
  TRY(mount_root());
  for (auto& volume : to.volumes) {
    auto what = content::read(layout().path(volume.id));
    if (!what && what.error().code == fault::not_found) continue;
    auto own = root_ + '/' + TRY(std::move(what)).own_directory(), files = own + "/files";
    auto former = root_ + "/custom/" + volume.name;
    if (std::filesystem::is_symlink(former)) unlink(former.c_str());
    if (std::filesystem::exists(files)) {
      TRY(set_ceph_attribute(files, "ceph.quota.max_bytes", std::to_string(volume.size)));
      for (auto* name : {"ceph.dir.subvolume", "ceph.quota.max_bytes"}) TRY(set_ceph_attribute(own, name, "0"));
      TRY(move_durably(files, former));
    }
    std::filesystem::remove_all(own);
    unlink(layout().path(volume.id).c_str());
  }
  if (chmod((root_ + "/custom").c_str(), 0711) != 0) return fail_errno(errno, "Cannot set the mode of " + root_);
  TRY(remove_pool_directory(root_ + "/.volumes"));
  TRY(remove_tree(TRY(open_directory(root_)).get(), ".members"));
  TRY(unregister());
  return remove_directory();
}

} // namespace troupe
