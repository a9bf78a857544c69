#pragma once

#include "cli/remote/remote.hpp"

namespace troupe {

/// Prints the whole console log of the instance at that path. `follows`: and then what is added, without an end.
outcome<void> print_output(const remote& on, const std::string& path, bool follows);

} // namespace troupe
