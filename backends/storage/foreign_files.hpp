#pragma once

// Checks that keep other data apart from the directories of a `pool_layout`. Both block.

#include "messages/error.hpp"

#include <string>

namespace troupe {

/// `in_use` if the mounted pool has a file outside of its own directories. Empty directories do not count.
outcome<void> check_no_foreign_files(const std::string& directory);
/// `invalid` if the source of a new pool is in a volume, whose deletion or restore would destroy that pool.
outcome<void> check_outside_volumes(const std::string& source);

} // namespace troupe
