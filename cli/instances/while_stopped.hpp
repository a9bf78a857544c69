#pragma once

#include "cli/tasks/task.hpp"

namespace troupe {

/// Runs `work` on a stopped instance. With --force a running one is stopped first, and started again whatever the
/// result.
outcome<nlohmann::json> while_stopped(const invocation& call, const remote_name& instance, const interrupt& stop,
                                      const std::function<outcome<nlohmann::json>()>& work);

} // namespace troupe
