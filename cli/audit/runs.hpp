#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_audit(const invocation& call);

} // namespace troupe
