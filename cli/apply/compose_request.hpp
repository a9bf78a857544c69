#pragma once

#include "cli/apply/plan.hpp"
#include "cli/compose/compose.hpp"

namespace troupe {

/// The apply of Compose files on the chosen server. Prints the keys that are ignored.
outcome<change_request> compose_request(const invocation& call, const std::vector<input_file>& files);

} // namespace troupe
