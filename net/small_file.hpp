#pragma once

#include "messages/error.hpp"

#include <string>
#include <sys/types.h>

namespace troupe {

/// Replaces the file atomically, unless it has that content. True: it was written. Not synced: such files are written
/// again after a boot.
outcome<bool> update_file(const std::string& path, const std::string& content, mode_t mode = 0600, gid_t group = 0);

} // namespace troupe
