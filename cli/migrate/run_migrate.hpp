#pragma once

#include "cli/base/command.hpp"

namespace troupe {

/// The whole of troupe-migrate. cli/main_troupe_migrate.cpp has the arguments.
outcome<void> run_migrate(const invocation& call);

} // namespace troupe
