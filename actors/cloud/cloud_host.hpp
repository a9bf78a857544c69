#pragma once

#include "actors/cloud/service_set.hpp"
#include "actors/operations/job.hpp"
#include "backends/cloud/ceph_admin.hpp"
#include "backends/cloud/disk_smart.hpp"

#include <mutex>

namespace troupe::cloud {

/// For the CLOUD actor: one of the cloud's processes has ended or stalled, or a disk's SMART state has changed.
struct service_changed {};

/// What the cloud's threads share. It outlives a restart of the actor, so that no process exists twice.
struct cloud_host {
  /// Makes this server the first member of a cluster.
  using founder = std::function<outcome<void>(job_context& job, const std::string& name, const std::string& address)>;

  cloud_host(services& shared, founder found);

  services& with;
  const founder found_cluster;
  std::atomic<bool>& is_stopping = *with.is_stopping; // no more work begins; the processes keep running
  ceph_admin ceph;

  std::mutex share_mutex; // for the next four
  service_set processes;
  std::optional<config_map> versions;
  std::optional<std::chrono::steady_clock::time_point> ceph_down_since;
  std::map<std::string, smart_state> smart; // by the UUIDs of the OSDs

  std::mutex config_mutex;      // for the files in /etc/ceph
  std::mutex coordinator_mutex; // one run at a time
};

} // namespace troupe::cloud
