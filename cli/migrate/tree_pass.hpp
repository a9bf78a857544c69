#pragma once

#include "cli/migrate/block_copy.hpp"
#include "cli/migrate/source.hpp"

namespace troupe {

/// Makes the container's tree equal to the source. Files are compared by their metadata, and by their content if they
/// differ or were changed after `suspect_since`. Follows no link. Returns the files that changed while they were read.
/// Changes the working directory.
outcome<std::vector<std::string>> copy_tree_once(sync_session& to, const source_tree& from, time_t suspect_since,
                                                 copy_count& counted);

struct tree_comparison {
  std::vector<std::string> different;
  std::vector<std::string> newer; // they differ too, but the source has changed them since the copy
};
/// Compares the type, owner, mode and content of all entries. Deletes the different files on the server, so that the
/// next pass copies them. Changes the working directory.
outcome<tree_comparison> compare_tree(sync_session& to, const source_tree& from, timespec copied_at,
                                      copy_count& counted);

} // namespace troupe
