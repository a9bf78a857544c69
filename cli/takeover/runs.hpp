#pragma once

#include "cli/base/command.hpp"

namespace troupe {

outcome<void> run_takeover(const invocation& call); // run_takeover.cpp

} // namespace troupe
