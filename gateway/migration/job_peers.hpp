#pragma once

#include "actors/jobs/job_host.hpp"
#include "gateway/trust/door_context.hpp"

namespace troupe {

/// Serves the replication jobs. The host must stop using it before it ends.
class job_peers final : public replication_peers {
public:
  explicit job_peers(door_context& context) : context_{context} {}

  outcome<std::string> call(job_context& job, const std::string& address, const std::string& fingerprint,
                            const member_rest_request& request) override;
  outcome<operation_record> receive(const envelope<schema::CreateInstance>& request) override;
  outcome<operation_record> receive(const std::string& pool, const envelope<schema::VolumesPost>& request) override;

private:
  door_context& context_;
};

} // namespace troupe
