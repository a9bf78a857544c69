#pragma once

#include "backends/backup/restic.hpp"

namespace troupe {

// restic has to write before it can delete, so a full repository needs a file that can be removed without restic.
// Only directories and SFTP repositories have one.

/// Creates it if it is missing. In a directory, it takes at most an eighth of the free space.
outcome<void> keep_reserve(const restic_repository& repository, uint64_t bytes, const cancel_token& stop);
outcome<void> release_reserve(const restic_repository& repository, const cancel_token& stop);

} // namespace troupe
