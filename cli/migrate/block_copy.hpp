#pragma once

#include "cli/base/progress.hpp"
#include "cli/migrate/block_source.hpp"
#include "cli/migrate/sync_session.hpp"

namespace troupe {

/// What a pass has done.
struct copy_count {
  progress* shown = nullptr; // null: nothing may be printed
  uint64_t total = 0;        // of the bytes to read; 0: not known
  uint64_t read = 0, sent = 0, changed_files = 0;
};

inline uint64_t blocks_in(uint64_t bytes) { return (bytes + syncing::block_bytes - 1) / syncing::block_bytes; }

/// Sends those of the blocks that differ on the server. `is_blank`: the target is known to hold only zeros there.
outcome<void> copy_blocks(sync_session& to, const std::string& path, block_source& from, uint64_t first, uint64_t count,
                          bool is_blank, copy_count& counted);

} // namespace troupe
