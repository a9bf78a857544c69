#pragma once

#include "cli/remote/remote.hpp"

#include <functional>
#include <nlohmann/json.hpp>

namespace troupe {

constexpr int exit_differences = 3; // with --exit-code

/// A POST that changes resources, and that the server can plan.
struct change_request {
  remote on;
  std::string path;
  nlohmann::json body;
  std::function<outcome<void>(const nlohmann::json& plan)> check = {}; // may refuse the plan
  std::function<outcome<void>()> prepare = {};                         // runs when the plan is confirmed
};

/// Prints the plan as --format says, and returns it. An impossible plan is an error.
outcome<nlohmann::json> show_plan(const invocation& call, const change_request& request);

/// Shows the plan, asks before data is deleted, and runs the operation.
outcome<void> plan_and_run(const invocation& call, const change_request& request, const std::string& subject);

} // namespace troupe
