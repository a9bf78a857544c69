#pragma once

#include "cli/base/command.hpp"

namespace troupe {

/// The commands that replace standard ones, because they print the new credentials.
std::vector<command> bucket_commands();

} // namespace troupe
