#pragma once

#include "cli/migrate/block_copy.hpp"
#include "cli/migrate/source.hpp"

namespace troupe {

/// Makes the container's tree equal to the source. Files are compared by their metadata, and by their content if they
/// differ or were changed after `suspect_since`. Follows no link. Returns the files that changed while they were read.
/// Changes the working directory.
outcome<std::vector<std::string>> copy_tree_once(sync_session& to, const source_tree& from, time_t suspect_since,
                                                 copy_count& counted);

} // namespace troupe
