#pragma once

#include "cli/remote/remote.hpp"

namespace troupe {

/// Writes the response's body to a file, which appears only if it is complete, or to stdout for "-". If the body breaks
/// off, the error is that of the operation that the response's Location names.
outcome<void> download_to(const remote& on, http_call call, const std::string& path, const std::string& subject);

} // namespace troupe
