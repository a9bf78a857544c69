#pragma once

#include "messages/error.hpp"

#include <vector>

namespace troupe {

/// Prints a file or directory of the disk in a backup (ext_files.hpp), and returns the exit status. `mount_command`
/// shows the repository through FUSE, so only the needed pieces are fetched. The guest's file system is parsed by a
/// child without privileges, which sees only that disk. The child returns from this call too.
outcome<int> read_stored_disk(std::vector<std::string> mount_command, const std::string& backup,
                              const std::string& path, bool lists);

} // namespace troupe
