#pragma once

#include "actors/cloud/cloud_host.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe::cloud {

/// The cloud as clients see it: a `Cloud` of messages/cloud.capnp. Asks Ceph for its health, and blocks.
nlohmann::json view_of_cloud(cloud_host& host);

/// The job that is changing the cloud now. One whose member is offline does not count.
std::optional<job_record> running_job(cloud_host& host);

} // namespace troupe::cloud
