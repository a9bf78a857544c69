#pragma once

#include "actors/messaging/member_calls.hpp"
#include "actors/operations/job.hpp"
#include "actors/operations/operations.hpp"
#include "messages/storage.capnp.h"

#include <atomic>

namespace troupe {

/// What replication needs of the gateway. The calls wait, on a job's fiber.
class replication_peers {
public:
  /// A REST request to a server with that certificate, with replication.crt as the client's. Returns the `metadata`.
  virtual outcome<std::string> call(job_context& job, const std::string& address, const std::string& fingerprint,
                                    const member_rest_request& request) = 0;
  /// Begin the creation or refresh of an instance or volume whose source is another server.
  virtual outcome<operation_record> receive(const envelope<schema::CreateInstance>& request) = 0;
  virtual outcome<operation_record> receive(const std::string& pool, const envelope<schema::VolumesPost>& request) = 0;

protected:
  ~replication_peers() = default;
};

/// What jobs need beside the services. It outlives the actors.
struct job_host {
  std::atomic<replication_peers*> peers = nullptr; // null until the gateway is open
};

} // namespace troupe
