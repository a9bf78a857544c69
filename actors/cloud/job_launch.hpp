#pragma once

#include "actors/cloud/cloud_host.hpp"
#include "actors/operations/job_set.hpp"
#include "actors/operations/operations.hpp"

namespace troupe::cloud {

/// Validates the request of `asked.head`, and begins its job. One call at a time.
outcome<operation_record> begin_job(job_context& asked, job_set& jobs, cloud_host& host, const change_request& request);
/// Runs the steps that the stored record does not list as done, and erases it.
outcome<void> run_stored_job(cloud_host& host, job_context& job);

} // namespace troupe::cloud
