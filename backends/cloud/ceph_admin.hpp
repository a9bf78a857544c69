#pragma once

#include "backends/cloud/ceph_replies.hpp"
#include "backends/cloud/cloud_model.hpp"
#include "backends/storage/ceph/ceph_calls.hpp"

namespace troupe::cloud {

struct ceph_check {
  std::string code, message; // such as PG_DAMAGED
  bool is_error = false;
};
struct ceph_health {
  std::string status;             // HEALTH_OK, HEALTH_WARN or HEALTH_ERR
  std::vector<ceph_check> checks; // without the muted ones
  uint64_t bytes = 0, used = 0;
  uint64_t copies = 0, pending_copies = 0, recovery_rate = 0; // of objects; missing or misplaced ones; bytes a second
};

/// The administrator's commands for the cloud's Ceph. All are idempotent, and block. fault::unavailable: Ceph does not
/// answer, or is not yet in the state that was asked for. Thread-safe.
class ceph_admin {
public:
  ceph_admin() : calls_{{}, {}} {}

  outcome<ceph_health> health();
  /// Succeeds if that monitor is in the quorum.
  outcome<void> check_in_quorum(const std::string& monitor);
  /// Creates the user if it is missing, and returns its keyring.
  outcome<std::string> keyring_of(const std::string& user, const names& capabilities);

  /// By UUID.
  outcome<std::map<std::string, osd_facts>> osds();
  outcome<int> register_osd(const std::string& uuid);
  outcome<std::map<int, osd_space>> space();
  /// Has Ceph start to move the data off an OSD.
  outcome<void> drain_osd(int number);
  /// Reverses `drain_osd`.
  outcome<void> refill_osd(int number);
  outcome<void> purge_osd(int number);
  /// For OSDs that too few others are left to report.
  outcome<void> mark_down(const std::vector<int>& osds);

  /// Succeed if Ceph keeps serving all data without them.
  outcome<void> check_may_stop(const std::vector<int>& osds);
  outcome<void> check_may_stop(const std::string& monitor);
  /// Succeeds if they are out, and Ceph needs none of their data.
  outcome<void> check_may_destroy(const std::vector<int>& osds);
  /// Succeeds if all data is available, and has all the copies for which there are OSDs.
  outcome<void> check_recovered();
  /// Succeeds if every placement group is active, on at least that many OSDs.
  outcome<void> check_all_active(size_t copies = 0);
  /// Also requires that no object is unfound.
  outcome<void> check_all_data_available();

  /// Keeps Ceph from moving data off OSDs that are down. `host` empty: all OSDs.
  outcome<void> set_noout(const std::string& host, bool on);
  /// For all OSDs.
  outcome<bool> has_noout();
  /// Removes the monitor, and the keys of the manager and the metadata server of that name.
  outcome<void> remove_control(const std::string& name);
  outcome<void> remove_host(const std::string& name);

  /// Puts a host into the bucket of its failure domain.
  outcome<void> place_host(const std::string& host, const std::string& domain);
  /// Spreads the copies over buckets of that type, in new pools and in those that have the former number of replicas
  /// and no rule of an administrator.
  outcome<void> set_layout(const std::string& type, uint32_t replicas, uint32_t former_replicas);
  /// Restricts an OSD pool to the disks of that class; empty: to all. `type`: as in `set_layout`.
  outcome<void> set_device_class(const std::string& pool, const std::string& type, const std::string& device_class);
  /// By the names of the OSD pools that have one.
  outcome<config_map> device_classes();
  /// The bytes of one copy of its data.
  outcome<uint64_t> stored_in(const std::string& pool);
  outcome<void> set_min_size(const std::string& pool, uint32_t copies);
  outcome<std::vector<osd_pool_facts>> pools();
  /// The major version of the oldest monitor.
  outcome<int> oldest_monitor();
  /// Those in an RBD namespace as NAMESPACE/IMAGE.
  outcome<names> rbd_images(const std::string& pool);
  /// Enables the features of the release that all OSDs run.
  outcome<void> finish_upgrade();

  /// Ends the connection. The next command reads the configuration again.
  void disconnect() { calls_.disconnect(); }

private:
  outcome<nlohmann::json> run(const std::string& prefix, nlohmann::json arguments);
  outcome<nlohmann::json> run(const std::string& prefix);
  outcome<osd_map> map();
  outcome<std::map<int, std::string>> own_rules();

  ceph_calls calls_;
};

} // namespace troupe::cloud
