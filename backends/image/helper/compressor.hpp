#pragma once

#include "messages/error.hpp"

#include <memory>
#include <string>
#include <string_view>

namespace troupe::unpack {

/// Compresses a stream on the codec threads, and writes it to a descriptor. It holds a bounded number of blocks, so an
/// error can be reported by a later call.
class compressor {
public:
  /// The least size of the blocks that `write` should get. gzip finds no repetitions across them.
  static constexpr size_t block_size = 1 << 20;

  virtual ~compressor() = default;
  virtual outcome<void> write(std::string block) = 0;
  /// Returns when everything is written.
  virtual outcome<void> finish() = 0;
};

/// `format`: none, gzip, bzip2, lzma, xz or zstd. `level`: as that program counts; 0 is its default.
outcome<std::unique_ptr<compressor>> open_compressor(int fd, const std::string& format, int level);

} // namespace troupe::unpack
