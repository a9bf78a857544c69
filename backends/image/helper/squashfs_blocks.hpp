#pragma once

#include "backends/image/helper/sources.hpp"

#include <deque>
#include <future>
#include <sqfs/compressor.h>

namespace troupe::unpack {

/// Reads and decompresses the data blocks of a squashfs on the parallel codec threads.
class squashfs_blocks {
public:
  using block = std::shared_future<outcome<std::string>>;

  squashfs_blocks(const archive_file& file, const sqfs_compressor_config_t& config) : file_{file}, config_{config} {}

  /// `size_word`: the size on disk with its flag, as an inode or the fragment table has it.
  block read(uint64_t start, uint32_t size_word) const;
  /// The same for a block with the ends of many files, of which the last few are kept.
  block read_fragment(uint64_t start, uint32_t size_word);
  bool has_fragment(uint64_t start) const;

private:
  const archive_file file_;
  const sqfs_compressor_config_t config_;
  std::deque<std::pair<uint64_t, block>> fragments_; // by their start; the last used comes first
};

/// Reads exactly `size` bytes. Returns 0 or a code of libsquashfs.
int read_squashfs(const archive_file& file, uint64_t offset, char* out, size_t size);
/// The error for a code of libsquashfs.
tl::unexpected<error> broken_squashfs(int code);

} // namespace troupe::unpack
