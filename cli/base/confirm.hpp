#pragma once

#include "cli/base/command.hpp"

namespace troupe {

/// Asks before something that cannot be undone, unless the call has --yes. Any answer but yes is an error.
outcome<void> confirm(const invocation& call, const std::string& question);

} // namespace troupe
