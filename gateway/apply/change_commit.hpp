#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

/// What the change would commit, by the planners of the request that makes it. Checks no permissions of routes, and
/// nothing of running instances. May block.
outcome<batch> commit_of_change(const api_session& session, const snapshot& records, const planned_change& change);

/// Such an instance is planned as an empty one.
bool has_remote_source(const planned_change& change);

} // namespace troupe
