#pragma once

#include "cli/tasks/task.hpp"

namespace troupe {

/// An older server would ignore the newer fields of a request, such as dry_run.
outcome<void> check_knows_job_options(const remote& on);

/// Prints the items of a job's operation, except those with the action `omitted`. Warnings go to stderr.
void print_job_items(const task& ended, bool is_dry, const std::string& omitted = "");

} // namespace troupe
