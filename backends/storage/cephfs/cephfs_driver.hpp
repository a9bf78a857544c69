#pragma once

#include "backends/storage/ceph/ceph_driver.hpp"
#include "backends/storage/ceph/cephfs_mounter.hpp"
#include "backends/storage/concurrent_volumes.hpp"
#include "backends/storage/dir/shared_folder.hpp"

#include <atomic>
#include <chrono>
#include <mutex>

namespace troupe {

class ceph_calls;
struct foreign_pool;

inline constexpr storage_traits cephfs_traits{.name = "cephfs",
                                              .snapshots = true,
                                              .mounts = true,
                                              .is_remote = true,
                                              .is_concurrent = true,
                                              .holds = pool_content::file_systems};

// clang-format off
inline constexpr config_key cephfs_keys[] = {
    {"source", cephfs_source, "", "The file system and an empty directory in it, as in cephfs.path; cannot be changed",
     {.per_member = true}},
    {"cephfs.cluster_name", ceph_name, "ceph", "The cluster, whose settings are in /etc/ceph/NAME.conf; cannot be changed"},
    {"cephfs.create_missing", forms::boolean, "false", "Whether a missing file system is created, with its OSD pools"},
    {"cephfs.data_pool", ceph_name, "", "The OSD pool for the data of a file system that Troupe creates"},
    {"cephfs.fscache", forms::boolean, "false", "Whether the next mount uses the kernel's local cache, which needs cachefilesd"},
    {"cephfs.meta_pool", ceph_name, "", "The OSD pool for the metadata of a file system that Troupe creates"},
    {"cephfs.osd_pg_num", forms::range<1, 65536>, "32", "Placement groups of the OSD pools that Troupe creates"},
    {"cephfs.osd_pool_size", forms::range<1, 10>, "",
     "Replicas in the OSD pools that Troupe creates. If unset, the cluster's default"},
    {"cephfs.path", cephfs_source, "", "FILE_SYSTEM/PATH of the pool. A missing directory is created; cannot be changed"},
    {"cephfs.user.name", ceph_name, "admin", "The Ceph user, without \"client.\""},
    {holder_key, holder_form, "", "This member's name in the pool (set by the server)", {.per_member = true}},
    {"volatile.pool.pristine", forms::text, "", "No effect", {.per_member = true}},
};
// clang-format on

/// Empty if Ceph's client is not installed, or the kernel has no CephFS.
std::string cephfs_version();
outcome<void> set_ceph_attribute(const std::string& path, const char* name, const std::string& value);

/// Custom file system volumes in a directory of a CephFS, which is mounted on POOL/.mount:
///
///     .volumes/KEY/files           the content, which guests get
///     .volumes/KEY/.snap/UUID      its snapshots. The quota is on KEY too, so guests reach neither
///     .members/HOLDER/custom/NAME  a volume of that member: a link to either. The directory is a `pool_layout`
///     custom/NAME                  LXD's name of the volume. Nothing depends on this link
///
/// The pool's calls are in cephfs_pool.cpp, those of volumes in cephfs_volumes.cpp, and those that concern other
/// members in cephfs_sharing.cpp.
class cephfs_driver final : public storage_driver, private shared_volumes, private concurrent_volumes {
public:
  cephfs_driver(pool_place place, config_map config);
  storage_traits traits() const noexcept override { return cephfs_traits; }
  outcome<config_map> complete(config_map config) override;
  outcome<config_map> recognise(config_map config) override;
  outcome<void> create() override;
  outcome<void> destroy() override;
  outcome<void> open() override;
  outcome<void> close() override;
  outcome<void> adapt(const config_map& config) override;
  outcome<pool_space> space() override;
  pool_health check() override;

  outcome<std::vector<volume_id>> list() override;
  outcome<void> create_volume(const volume_id& id, const volume_request& request) override;
  outcome<new_volume_ptr> begin_volume(const volume_id& id, const volume_request& request) override;
  outcome<void> clone_volume(const volume_id& source, const volume_id& target, const volume_request& request) override;
  outcome<void> seal_volume(const volume_id& id) override { return check_kind(id); }
  bool is_sealed(const volume_id&) override { return false; }
  outcome<void> rename_volume(const volume_id& from, const volume_id& to) override;
  outcome<void> destroy_volume(const volume_id& id) override;
  outcome<void> empty_trash() override;
  std::string maker_of(const volume_id& id) const override;
  outcome<root_mount> use(const volume_id& id) override;
  outcome<root_mount> use_copy(const volume_id& id) override;
  outcome<void> limit_volume(const volume_id& id, uint64_t bytes) override;
  bool has_quotas() const override { return true; }
  outcome<uint64_t> usage(const volume_id& id) override;
  volume_labels labels() const override;
  const shared_volumes* shared() const override { return this; }
  concurrent_volumes* concurrent() override { return this; }

  // cephfs_takeover.cpp; see takeover/foreign_pool.hpp.
  outcome<void> adopt(const foreign_pool& from);
  outcome<void> give_back(const foreign_pool& to);

  /// What the link of a volume leads to.
  struct content {
    std::string key, snapshot = {};
    /// not_found if there is no such link.
    static outcome<content> read(const std::string& link);
    /// Relative to the mount.
    std::string own_directory() const { return ".volumes/" + key; }
    std::string files() const { return own_directory() + (snapshot.empty() ? "" : "/.snap/" + snapshot) + "/files"; }
  };

private:
  outcome<void> check_takeover(const std::vector<std::string>& holders, const volume_id& id) const override;
  outcome<void> take_over(const std::vector<std::string>& holders, const volume_id& id) const override;
  outcome<root_mount> use_from(const std::vector<std::string>& holders, const volume_id& id) override;
  outcome<unique_fd> lock(const root_mount& volume) override;
  outcome<std::shared_ptr<const void>> claim(const root_mount& volume) override;
  outcome<bool> is_claimed_elsewhere(const root_mount& volume) override;
  outcome<void> retire(const volume_id& id, bool retired) override;
  outcome<void> evict(const std::string& holder) override;

  config_map take_config(config_map config);
  std::string setting(std::string_view key) const;
  cephfs_site site() const;
  outcome<config_map> with_site(config_map config) const;
  outcome<bool> find_file_system();
  outcome<void> require_file_system();
  outcome<void> create_file_system();
  outcome<void> check_servers();
  outcome<config_map> registered_members();
  outcome<void> register_client();
  outcome<std::string> client_of(const std::string& holder);
  outcome<void> mount_root();
  outcome<void> mount_or_create_root();
  outcome<void> make_layout();
  outcome<void> unregister();
  outcome<void> leave_file_system();
  outcome<void> remove_directory();

  /// Calls into the mount would hang while Ceph is down, so each starts with this.
  outcome<void> require_up() const;
  static outcome<void> check_kind(const volume_id& id);
  const pool_layout& layout() const { return members_->own_layout(); }
  outcome<content> content_of(const volume_id& id) const;
  root_mount mounted(const content& what) const;
  outcome<staged_volume> stage(const content& what) const;
  outcome<std::pair<staged_volume, content>> stage_snapshot(const content& of) const;
  outcome<void> publish(staged_volume staged, const volume_id& id) const;
  void name_as_lxd(const volume_id& id, const content& what, bool is_there) const;

  const pool_place place_;
  const std::string root_; // the mount point
  const std::shared_ptr<ceph_calls> calls_;
  // These two are replaced only before the pool is opened.
  std::string holder_;
  std::optional<shared_folder> members_;
  std::atomic<bool> is_up_ = false;
  const std::shared_ptr<std::atomic<bool>> has_trash_ = std::make_shared<std::atomic<bool>>(false);
  std::mutex pool_; // create, open, close, destroy
  mutable std::mutex settings_;
  config_map config_;
  std::string data_pool_; // the first of the file system
  std::mutex evicting_;
  std::map<std::string, std::chrono::steady_clock::time_point> evicted_; // by holder
};

} // namespace troupe
