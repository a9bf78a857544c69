#pragma once

#include <cstdint>

namespace troupe {

// The unpacker of a backup creates no disk itself, since that may be a block device whose size is known only now. It
// writes records to a pipe, each followed by its data. The first record of a disk has none, and zeros are left out.

inline constexpr int disk_records_fd = 4;

struct disk_record {
  uint64_t tree = 0; // its number among the unpacker's arguments
  uint64_t size = 0; // of the disk
  uint64_t offset = 0, length = 0;
};

} // namespace troupe
