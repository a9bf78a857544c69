#pragma once

#include "actors/messaging/services.hpp"
#include "actors/projects/project_limits.hpp"

namespace troupe {

/// The limit and the use of each of the project's shares. Reads all its records.
std::vector<limit_state> share_states(const services& with, const snapshot& records, const project_facts& in);

} // namespace troupe
