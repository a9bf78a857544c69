#pragma once

#include "actors/cloud/cloud_host.hpp"
#include "actors/jobs/job_host.hpp"
#include "actors/messaging/supervised_actor.hpp"
#include "actors/ovn/ovn.hpp"
#include "gateway/apply/local_api.hpp"

namespace troupe {

/// Gives a new database the records that every LXD server has from the start.
outcome<void> make_first_records(store& db);

/// The daemon's actors, and the state that outlives their restarts. The simulation assembles the same tree.
struct supervision_tree {
  /// What needs listening sockets or threads.
  struct environment {
    actor_start listeners, acme;
    cloud::cloud_host::founder found_cluster;
    bool has_threads = true; // false: no actor gets a thread of its own
  };
  supervision_tree(services& shared, environment given);

  /// Returns the root supervisor. This object must outlive it.
  caf::actor start();

  services& with;
  const environment outside;
  blocking_pool sink_threads, download_threads{16, keyed_limits{1024, 16, 4096}}, lease_threads{2};
  attached_ports ovn_ports;
  cloud::cloud_host cloud;
  job_host jobs;
  local_api api;
};

} // namespace troupe
