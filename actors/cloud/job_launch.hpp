#pragma once

#include "actors/cloud/cloud_host.hpp"
#include "actors/operations/operations.hpp"

namespace troupe::cloud {

/// Validates the request, and begins its job on a thread of its own. Blocks.
outcome<operation_record> begin_job(cloud_host& host, const change_request& request, const header& head);

/// Continues the jobs of this server that have no thread, as after a restart.
void resume_jobs(cloud_host& host);
void cancel_job(cloud_host& host, const std::string& operation);

} // namespace troupe::cloud
