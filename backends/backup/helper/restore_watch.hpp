#pragma once

#include "messages/error.hpp"

#include <vector>

namespace troupe {

/// Runs a restore, and returns its exit status. Some of restic's system calls are made here, through seccomp:
/// - Extended attributes, because restic hides errors. Those that the file system refuses are named on stderr.
/// - With `keeps_holes`, for restic 0.14: its allocations and its writes of zeros, which would fill sparse files.
outcome<int> watch_restore(const std::vector<std::string>& command, bool keeps_holes);

} // namespace troupe
