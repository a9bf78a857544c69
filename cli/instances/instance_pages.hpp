#pragma once

#include "cli/remote/remote.hpp"

namespace troupe {

/// Passes the instances of the remote's project, or of all projects, in the server's order. It reads them in pages, so
/// only what `take` keeps stays in memory. A server without the API extension `troupe_pages` sends them all at once.
outcome<void> each_instance(const remote& on, bool all_projects, int recursion,
                            const std::function<void(nlohmann::json instance)>& take);

} // namespace troupe
