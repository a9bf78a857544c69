#pragma once

#include "actors/jobs/job_run.hpp"

namespace troupe {

/// How a pool of a configuration backup comes back.
struct recovered_pool {
  message<schema::PoolsPost> post;
  bool has_survived = false;              // it is adopted with its data, and not created
  std::vector<std::string> contents = {}; // "instance default/web"
};
/// Changes nothing. Without `may_adopt` it does not look for the pool's data.
recovered_pool plan_recovered_pool(const job_run& run, const message<schema::PoolSpec>& was, bool may_adopt);
/// Validates it in a dry run.
outcome<void> create_recovered_pool(const job_run& run, const recovered_pool& pool);
/// Creates the records of what the server's pools hold, and adds their titles to `adopted`.
outcome<void> adopt_pool_contents(job_run& run, std::vector<std::string>& adopted);

} // namespace troupe
