#pragma once

#include "cli/base/command.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe {

/// Prints `value` if --format asks for JSON or YAML; false if the caller prints text.
bool print_as_data(const invocation& call, const nlohmann::json& value);

/// Prints a doctor's findings, which have a subject, check, status, message and fix. An error sets the exit code to 1.
void report_findings(const invocation& call, const nlohmann::json& findings);

} // namespace troupe
