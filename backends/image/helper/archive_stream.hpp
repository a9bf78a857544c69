#pragma once

#include "backends/image/helper/sources.hpp"

#include <deque>
#include <future>
#include <memory>

namespace troupe::unpack {

/// The content of an archive file, which the serial codec thread reads ahead. gzip, xz and zstd are decompressed
/// there. Data after their last stream is ignored. An error's message is a clause, such as "it is truncated".
class archive_stream {
public:
  archive_stream(const archive_file& file, report& to);

  /// The next bytes, valid until the next call. Empty at the end.
  outcome<std::string_view> next();
  /// Reads what follows the last entry, since the checksum is at the end of the file.
  outcome<void> verify_end();

private:
  class reader;
  struct block {
    std::string bytes;
    uint64_t file_offset = 0;
    outcome<bool> more; // an error comes after the bytes
  };

  std::shared_ptr<reader> reader_;
  const uint64_t base_;
  report& report_;
  std::deque<std::future<block>> ahead_;
  block current_{{}, 0, true};
};

} // namespace troupe::unpack
