#pragma once

#include "actors/operations/job.hpp"
#include "gateway/apply/apply.hpp"

namespace troupe {

/// Each member has its own copy of the history. A member that fails is named, and does not stop the others.
outcome<message<schema::HistoryErasure>> erase_on_members(job_context& job, local_api& api, const erase_value& request);

} // namespace troupe
