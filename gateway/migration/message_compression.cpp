#include "gateway/migration/message_compression.hpp"

#include <new>
#include <zstd.h>

namespace troupe {
namespace {

constexpr int zstd_level = 1, zstd_window_log = 21; // one core keeps up with a few Gbit/s; 2 MiB

} // namespace

message_compression::message_compression()
    : out_{ZSTD_createCCtx(), ZSTD_freeCCtx}, in_{ZSTD_createDCtx(), ZSTD_freeDCtx},
      buffer_(2 * message_bytes_max, '\0') {
  if (!out_ || !in_) throw std::bad_alloc{};
  ZSTD_CCtx_setParameter(out_.get(), ZSTD_c_compressionLevel, zstd_level);
  ZSTD_CCtx_setParameter(out_.get(), ZSTD_c_windowLog, zstd_window_log);
  ZSTD_DCtx_setParameter(in_.get(), ZSTD_d_windowLogMax, zstd_window_log);
}

// The buffer holds the largest message, so only a lack of memory can fail.
std::string message_compression::compress(std::string_view message) {
  ZSTD_inBuffer from{message.data(), message.size(), 0};
  ZSTD_outBuffer into{buffer_.data(), buffer_.size(), 0};
  if (ZSTD_compressStream2(out_.get(), &into, &from, ZSTD_e_flush) != 0) throw std::bad_alloc{};
  return buffer_.substr(0, into.pos);
}

outcome<std::string> message_compression::decompress(std::string_view message) {
  ZSTD_inBuffer from{message.data(), message.size(), 0};
  ZSTD_outBuffer into{buffer_.data(), message_bytes_max + 1, 0};
  while (from.pos < from.size)
    if (ZSTD_isError(ZSTD_decompressStream(in_.get(), &into, &from)) || into.pos > message_bytes_max)
      return fail(fault::invalid, "The other server's data cannot be decompressed");
  return buffer_.substr(0, into.pos);
}

} // namespace troupe
