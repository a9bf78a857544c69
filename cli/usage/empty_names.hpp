#pragma once

#include "cli/base/command.hpp"

namespace troupe {

/// Whether an empty word may be typed for an argument of a command. `position` counts the earlier words of an argument
/// that takes several. An empty word usually comes from a script's unset variable, and a command would take it for an
/// omitted name: the server instead of an instance, all entries instead of one, or the project "default".
bool may_be_empty(const command& row, const invocation& call, const argument& typed, size_t position);

} // namespace troupe
