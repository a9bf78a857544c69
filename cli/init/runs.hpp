#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_init(const invocation& call);
outcome<void> run_recover(const invocation& call);

} // namespace troupe
