#pragma once

#include "actors/operations/job.hpp"

namespace troupe {

/// Replaces a value in this server's stored events, ended operations and dead letters. Returns how many had it.
outcome<uint64_t> erase_from_history(job_context& job, const std::string& value);

} // namespace troupe
