#pragma once

#include <bit>
#include <cstdint>
#include <string_view>

namespace troupe {

// The number of `size` bytes at the offset; 0 if they end after `bytes`.

inline uint64_t little_endian(std::string_view bytes, size_t offset, size_t size) {
  uint64_t out = 0;
  for (size_t i = size; i > 0 && offset + size <= bytes.size(); --i)
    out = out << 8 | static_cast<uint8_t>(bytes[offset + i - 1]);
  return out;
}

inline uint64_t big_endian(std::string_view bytes, size_t offset, size_t size) {
  return std::byteswap(little_endian(bytes, offset, size)) >> (64 - 8 * size);
}

} // namespace troupe
