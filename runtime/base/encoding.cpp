#include "runtime/base/encoding.hpp"

#include "runtime/base/text.hpp"

#include <bit>
#include <cstdint>

namespace troupe {
namespace {

constexpr std::string_view hex_alphabet = "0123456789abcdef";
constexpr std::string_view base64_alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
constexpr std::string_view base64url_alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// The size of `alphabet` is a power of two.
std::string encode(std::string_view bytes, std::string_view alphabet) {
  const int width = std::countr_zero(alphabet.size());
  std::string out;
  uint32_t held = 0;
  int bits = 0;
  for (unsigned char byte : bytes) {
    held = held << 8 | byte;
    for (bits += 8; bits >= width; bits -= width) out += alphabet[held >> (bits - width) & (alphabet.size() - 1)];
  }
  if (bits > 0) out += alphabet[held << (width - bits) & (alphabet.size() - 1)];
  return out;
}

std::optional<std::string> decode(std::string_view text, std::string_view alphabet) {
  const int width = std::countr_zero(alphabet.size());
  std::string out;
  uint32_t held = 0;
  int bits = 0;
  for (char digit : text) {
    auto value = alphabet.find(digit);
    if (value == alphabet.npos) return std::nullopt;
    held = held << width | static_cast<uint32_t>(value);
    bits += width;
    if (bits < 8) continue;
    bits -= 8;
    out += static_cast<char>(held >> bits);
  }
  if (bits >= width) return std::nullopt; // the last digit belongs to no byte
  return out;
}

} // namespace

std::string to_hex(std::string_view bytes) { return encode(bytes, hex_alphabet); }

std::optional<std::string> from_hex(std::string_view text) { return decode(lower(text), hex_alphabet); }

std::string to_base64(std::string_view bytes) {
  return encode(bytes, base64_alphabet).append((3 - bytes.size() % 3) % 3, '=');
}

std::optional<std::string> from_base64(std::string_view text) {
  if (text.size() % 4 != 0) return std::nullopt;
  text.remove_suffix(text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0);
  return decode(text, base64_alphabet);
}

std::string to_base64url(std::string_view bytes) { return encode(bytes, base64url_alphabet); }

std::optional<std::string> from_base64url(std::string_view text) {
  auto bytes = decode(text, base64url_alphabet);
  return bytes && to_base64url(*bytes) == text ? bytes : std::nullopt;
}

} // namespace troupe
