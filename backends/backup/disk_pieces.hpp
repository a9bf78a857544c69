#pragma once

#include <cstdint>

namespace troupe {

// restic sees a disk as the files GROUP/INDEX, each with one piece of it. Pieces of zeros have no file.

inline constexpr uint64_t piece_bytes = 4 << 20, pieces_per_group = 1024;

constexpr uint64_t pieces_in(uint64_t disk_bytes) { return (disk_bytes + piece_bytes - 1) / piece_bytes; }

} // namespace troupe
