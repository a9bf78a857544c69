#pragma once

#include <optional>
#include <string_view>

namespace troupe::unpack {

/// Positions in a deflate stream (RFC 1951), in bits.
struct deflate_block {
  size_t begin = 0, end = 0;
  bool operator==(const deflate_block&) const = default;
};

/// The block that is marked as the last. It steps over the codes without decompressing them, which is over twice as
/// fast as zlib, and is meant for the output of a compressor: it does not notice every kind of damage.
/// nullopt: no such block ends in the last byte.
std::optional<deflate_block> find_final_block(std::string_view deflated);

} // namespace troupe::unpack
