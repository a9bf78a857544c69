#pragma once

#include "actors/cloud/service_set.hpp"
#include "actors/messaging/member_calls.hpp"
#include "backends/cloud/ceph_admin.hpp"

#include <condition_variable>
#include <future>

namespace troupe::cloud {

/// Wakes the threads that wait for a record, a reply or a cancellation. Thread-safe.
class change_signal {
public:
  using clock = std::chrono::steady_clock;

  void raise();
  /// Counts the calls of `raise`.
  uint64_t count() const;
  /// Returns when `count` is no longer `seen`, or at the deadline.
  void wait(uint64_t seen, clock::time_point deadline) const;

private:
  mutable std::mutex mutex_;
  mutable std::condition_variable raised_;
  uint64_t count_ = 0;
};

/// For the CLOUD actor: one of the cloud's processes has ended.
struct service_exited {};

/// What the cloud's threads share. It outlives a restart of the actor, so that no process or job exists twice.
struct cloud_host {
  /// Makes this server the first member of a cluster. Blocks.
  using founder = std::function<outcome<void>(const std::shared_ptr<const header>& head, const std::string& name,
                                              const std::string& address)>;

  cloud_host(services& shared, founder found);
  ~cloud_host();

  /// The daemon ends: no more work begins, and a job stops at its next wait. The processes keep running.
  void stop();

  /// Waits for a result whose producer raises the signal. fault::cancelled: the daemon ends, or `is_cancelled` is set.
  template <class T>
  outcome<T> wait_for(std::future<T>& result, const std::atomic<bool>* is_cancelled = nullptr) const {
    for (;;) {
      auto seen = signal->count();
      if (result.wait_for(std::chrono::seconds{0}) == std::future_status::ready) return result.get();
      if (is_stopping || (is_cancelled && *is_cancelled)) return fail(fault::cancelled, "The operation was cancelled");
      signal->wait(seen, change_signal::clock::now() + std::chrono::hours{1});
    }
  }

  /// A REST request to a member; returns the metadata of its response.
  outcome<nlohmann::json> request(member_id whom, member_rest_request what,
                                  const std::atomic<bool>* is_cancelled = nullptr) const;

  services& with;
  const founder found_cluster;
  const std::shared_ptr<change_signal> signal = std::make_shared<change_signal>();
  std::atomic<bool> is_stopping = false;
  ceph_admin ceph;

  std::mutex share_mutex; // for the next two
  service_set processes;
  std::optional<config_map> versions;

  std::mutex config_mutex;      // for the files in /etc/ceph
  std::mutex coordinator_mutex; // one run at a time
  std::mutex install_mutex;     // the same
  std::mutex request_mutex;     // one request is validated and begun at a time

  std::mutex jobs_mutex;
  std::map<std::string, std::shared_ptr<std::atomic<bool>>> jobs; // by operation: whether it is cancelled

  blocking_pool threads{16};
};

} // namespace troupe::cloud
