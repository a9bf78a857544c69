#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// Prints the plan of a CloudPost, and returns it. A plan with problems is an error.
outcome<nlohmann::json> show_cloud_plan(const server& daemon, const nlohmann::json& request);

/// Shows the plan, asks `question` unless it is empty, runs the request and prints `done`. Honours --dry-run and --yes.
outcome<void> change_cloud(const remote& on, const invocation& call, const nlohmann::json& request,
                           const std::string& question, const std::string& done);

} // namespace troupe
