#pragma once

#include "actors/operations/job.hpp"
#include "actors/records/members.hpp"

namespace troupe {

class tls_listeners;

/// A request to found a cluster or to join one, with what its token says.
struct cluster_entry {
  message<schema::ClusterPut> request;
  std::string name, address;        // of this server
  std::vector<std::string> members; // addresses of the cluster; none: it is founded
  std::string fingerprint, secret;  // of the cluster's certificate; of the token
};
outcome<cluster_entry> read_entry(const services& with, const message<schema::ClusterPut>& request);

/// Returns when this server is a member, and has the cluster's pools and networks.
outcome<void> enter_cluster(job_context& job, tls_listeners& listeners, const cluster_entry& entry);
/// The same for the first member.
outcome<void> found_cluster(tls_listeners& listeners, job_context& job, const std::string& name,
                            const std::string& address);

} // namespace troupe
