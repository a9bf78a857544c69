#include "backends/image/helper/deflate_blocks.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <endian.h>
#include <memory>
#include <span>
#include <vector>

namespace troupe::unpack {
namespace {

constexpr unsigned short_code_bits = 11, code_bits_max = 15;
constexpr unsigned end_symbol = 256;

/// Reads zeros beyond the end.
class bit_reader {
public:
  explicit bit_reader(std::string_view bytes) : bytes_{bytes} {}

  /// At least 57 bits.
  uint64_t peek() const {
    uint64_t word = 0;
    if (size_t at = position_ / 8; at + sizeof word <= bytes_.size())
      std::memcpy(&word, bytes_.data() + at, sizeof word);
    else if (at < bytes_.size())
      std::memcpy(&word, bytes_.data() + at, bytes_.size() - at);
    return le64toh(word) >> position_ % 8;
  }
  unsigned take(unsigned count) {
    auto value = static_cast<unsigned>(peek() & ((1U << count) - 1));
    position_ += count;
    return value;
  }
  void skip(size_t count) { position_ += count; }
  size_t position() const { return position_; }
  bool is_past_end() const { return position_ > bytes_.size() * 8; }

private:
  std::string_view bytes_;
  size_t position_ = 0;
};

struct code_entry {
  uint8_t bits = 0; // of the code, and of the extra bits after it; 0: there is no such code
  uint8_t value = 0;
};

unsigned reversed_bits(unsigned code, unsigned length) {
  unsigned out = 0;
  for (; length > 0; --length, code >>= 1) out = out << 1 | (code & 1);
  return out;
}

/// A canonical Huffman code. The frequent codes have their own table, which stays in the CPU's first cache.
class code_table {
public:
  /// `meaning` gives the extra bits and the value of a symbol.
  void build(std::span<const uint8_t> lengths, code_entry (*meaning)(unsigned symbol)) {
    std::array<unsigned, code_bits_max + 2> next_code{};
    for (auto length : lengths) next_code[length + 1] += length > 0;
    for (unsigned length = 2; length <= code_bits_max; ++length)
      next_code[length] = (next_code[length - 1] + next_code[length]) << 1;
    short_.fill({});
    for (unsigned symbol = 0; symbol < lengths.size(); ++symbol) {
      const unsigned length = lengths[symbol];
      if (length == 0) continue;
      auto entry = meaning(symbol);
      entry.bits = static_cast<uint8_t>(entry.bits + length);
      auto table = length <= short_code_bits ? std::span<code_entry>{short_} : long_;
      for (auto at = reversed_bits(next_code[length]++, length); at < table.size(); at += 1U << length)
        table[at] = entry;
    }
  }

  code_entry find(uint64_t bits) const {
    auto entry = short_[bits % short_.size()];
    if (entry.bits != 0) [[likely]]
      return entry;
    return long_[bits % long_.size()];
  }

private:
  std::array<code_entry, 1 << short_code_bits> short_;
  std::array<code_entry, 1 << code_bits_max> long_;
};

/// What follows a symbol.
enum next_code : uint8_t { literal_or_length, distance, end_of_block };

code_entry meaning_of_literal(unsigned symbol) {
  if (symbol <= end_symbol) return {0, symbol == end_symbol ? end_of_block : literal_or_length};
  return {static_cast<uint8_t>(symbol < 265 || symbol >= 285 ? 0 : (symbol - 261) / 4), distance};
}

code_entry meaning_of_distance(unsigned symbol) {
  return {static_cast<uint8_t>(symbol < 4 || symbol >= 30 ? 0 : symbol / 2 - 1), literal_or_length};
}

code_entry meaning_of_code_length(unsigned symbol) { return {0, static_cast<uint8_t>(symbol)}; }

class block_walker {
public:
  explicit block_walker(std::string_view deflated) : in_{deflated} {}

  std::optional<deflate_block> walk() {
    for (;;) {
      const size_t begin = in_.position();
      const bool is_final = in_.take(1) != 0;
      if (!skip_block(in_.take(2)) || in_.is_past_end()) return std::nullopt;
      if (is_final) return deflate_block{begin, in_.position()};
    }
  }

private:
  bool skip_block(unsigned type) {
    if (type == 0) return skip_stored();
    if (type == 1) use_fixed_codes();
    return (type == 1 || (type == 2 && read_codes())) && skip_symbols();
  }

  bool skip_stored() {
    in_.skip(-in_.position() % 8);
    const unsigned size = in_.take(16), complement = in_.take(16);
    in_.skip(size_t{size} * 8);
    return (size ^ complement) == 0xffff;
  }

  void use_codes(std::span<const uint8_t> lengths, size_t literals) {
    codes_[literal_or_length].build(lengths.first(literals), meaning_of_literal);
    codes_[distance].build(lengths.subspan(literals), meaning_of_distance);
  }

  void use_fixed_codes() {
    std::vector<uint8_t> lengths;
    for (auto [end, length] : {std::pair<size_t, uint8_t>{144, 8}, {256, 9}, {280, 7}, {288, 8}, {320, 5}})
      lengths.resize(end, length);
    use_codes(lengths, 288);
  }

  bool read_codes() {
    constexpr uint8_t order[] = {16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15};
    const size_t literals = in_.take(5) + 257, symbols = literals + in_.take(5) + 1, given = in_.take(4) + 4;
    std::array<uint8_t, std::size(order)> length_code{};
    for (size_t i = 0; i < given; ++i) length_code[order[i]] = static_cast<uint8_t>(in_.take(3));
    length_code_.build(length_code, meaning_of_code_length);
    std::vector<uint8_t> lengths;
    while (lengths.size() < symbols) {
      auto [bits, symbol] = length_code_.find(in_.peek());
      if (bits == 0 || (symbol == 16 && lengths.empty())) return false;
      in_.skip(bits);
      const size_t count = symbol < 16 ? 1 : symbol < 18 ? 3 + in_.take(symbol - 14U) : 11 + in_.take(7);
      const uint8_t length = symbol < 16 ? symbol : symbol == 16 ? lengths.back() : 0;
      lengths.insert(lengths.end(), count, length);
    }
    use_codes(lengths, literals);
    return lengths.size() == symbols;
  }

  // No branch depends on the kind of a symbol, which the CPU could not predict.
  bool skip_symbols() {
    auto in = in_; // in registers
    for (unsigned next = literal_or_length; !in.is_past_end();) {
      auto word = in.peek();
      for (int i = 0; i < 2; ++i) { // each takes at most 28 bits
        auto [bits, value] = codes_[next].find(word);
        in.skip(bits);
        word >>= bits;
        next = value;
        if (bits != 0 && next != end_of_block) continue;
        in_ = in;
        return bits != 0;
      }
    }
    return false;
  }

  bit_reader in_;
  code_table codes_[2], length_code_;
};

} // namespace

std::optional<deflate_block> find_final_block(std::string_view deflated) {
  auto found = std::make_unique<block_walker>(deflated)->walk();
  return found && (found->end + 7) / 8 == deflated.size() ? found : std::nullopt;
}

} // namespace troupe::unpack
