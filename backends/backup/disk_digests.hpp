#pragma once

#include "backends/image/image_store.hpp"
#include "backends/instance/disk_changes.hpp"

namespace troupe {

/// A digest of each piece of a disk (disk_pieces.hpp), as it was in one copy of that disk.
struct disk_digests {
  uint64_t seed = 0; // random for each disk
  uint64_t disk_bytes = 0;
  std::string bitmap = {};           // has recorded the writes since before that copy; empty: none does
  std::vector<uint64_t> pieces = {}; // 0: zeros
};

/// A missing or damaged file gives empty digests with a new seed.
disk_digests load_digests(const std::string& path);
outcome<void> save_digests(const std::string& path, const disk_digests& digests);

/// Makes them the digests of `disk`, and returns how many bytes it has read. Reads only the pieces that overlap
/// `changed`, or all but holes if that is null or the size has changed.
outcome<uint64_t> update_digests(disk_digests& digests, const unique_fd& disk, const std::vector<disk_range>* changed,
                                 const progress_sink& progress, const cancel_token& stop);

} // namespace troupe
