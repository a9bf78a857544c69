#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_bus_call(const invocation& call);
outcome<void> run_bus_describe(const invocation& call);

} // namespace troupe
