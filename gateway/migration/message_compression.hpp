#pragma once

#include "messages/error.hpp"

#include <memory>
#include <string>

struct ZSTD_CCtx_s;
struct ZSTD_DCtx_s;

namespace troupe {

/// One endless zstd frame in each direction, which is flushed after each message. So a message can refer to the ones
/// before, and can be read as soon as it has arrived.
class message_compression {
public:
  static constexpr size_t message_bytes_max = 1 << 20; // before compression

  message_compression();
  std::string compress(std::string_view message);
  /// The input is hostile. fault::invalid also if it needs more memory than `compress` asks for.
  outcome<std::string> decompress(std::string_view message);

private:
  std::unique_ptr<ZSTD_CCtx_s, size_t (*)(ZSTD_CCtx_s*)> out_;
  std::unique_ptr<ZSTD_DCtx_s, size_t (*)(ZSTD_DCtx_s*)> in_;
  std::string buffer_;
};

} // namespace troupe
