#pragma once

#include "backends/image/image_format.hpp"
#include "messages/error.hpp"

#include <memory>
#include <span>
#include <string_view>

namespace troupe::unpack {

/// Decompresses one format. A file can have several streams of it in a row: gzip's members, or zstd's frames.
class decoder {
public:
  virtual ~decoder() = default;
  /// Whether a stream begins with these bytes.
  virtual bool recognizes(std::string_view head) const = 0;
  /// Prepares for the next stream.
  virtual outcome<void> begin() = 0;
  /// Advances `in` and `out` by what it has used. `in` is empty only at the end of the file. True: the stream has
  /// ended, and its checksum is right.
  virtual outcome<bool> step(std::string_view& in, std::span<char>& out) = 0;
};

/// For gzip, xz and zstd; otherwise null. xz uses up to `threads` for a file of several blocks.
std::unique_ptr<decoder> decoder_for(image_format format, size_t threads);

} // namespace troupe::unpack
