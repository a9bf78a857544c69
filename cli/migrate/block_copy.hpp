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
  std::string* digests = nullptr; // gets the digest of each block that is read, at that block's place
};

inline uint64_t blocks_in(uint64_t bytes) { return (bytes + syncing::block_bytes - 1) / syncing::block_bytes; }

/// Sends those of the blocks that differ on the server. `is_blank`: the target is known to hold only zeros there.
outcome<void> copy_blocks(sync_session& to, const std::string& path, block_source& from, uint64_t first, uint64_t count,
                          bool is_blank, copy_count& counted);

/// With the seed of this process.
std::string block_digest(std::string_view block);
/// Asks for the digests of a range on the server, and returns the ticket.
outcome<uint32_t> ask_block_digests(sync_session& to, const std::string& path, uint64_t offset, uint64_t end);
/// How much such a request covers at most.
inline constexpr uint64_t digest_range_bytes = 64 * syncing::block_bytes;

} // namespace troupe
