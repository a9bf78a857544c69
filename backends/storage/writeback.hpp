#pragma once

#include <cstddef>
#include <fcntl.h>

namespace troupe {

/// Begins to write a file's cached data to its disk, so that the sync at the end has less to wait for. That sync
/// reports any error.
inline void start_writeback(int fd) { static_cast<void>(sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE)); }

/// Smaller files are cheaper to write together, in the final sync.
inline constexpr off_t early_writeback_min = 256 << 10;

/// For a file that is written piece by piece.
class steady_writeback {
public:
  void add(int fd, size_t written) {
    if ((cached_ += written) < step) return;
    cached_ = 0;
    start_writeback(fd);
  }

private:
  static constexpr size_t step = 4 << 20;
  size_t cached_ = 0;
};

} // namespace troupe
