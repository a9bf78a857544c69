#include "cli/list/text.hpp"

#include <algorithm>
#include <clocale>
#include <cwchar>
#include <format>
#include <sstream>

namespace troupe {
namespace {

constexpr char32_t no_character = 0xfffd;

/// Takes the first character of UTF-8 text off `rest`; a byte that belongs to none is `no_character`.
char32_t take_character(std::string_view& rest) {
  auto first = static_cast<unsigned char>(rest[0]);
  size_t length = first < 0x80 ? 1 : first >> 5 == 6 ? 2 : first >> 4 == 14 ? 3 : first >> 3 == 30 ? 4 : 0;
  char32_t code = length == 1 ? first : first & (0x7f >> length);
  bool whole = length > 0 && length <= rest.size();
  for (size_t i = 1; whole && i < length; ++i) {
    auto next = static_cast<unsigned char>(rest[i]);
    whole = next >> 6 == 2;
    code = code << 6 | (next & 0x3f);
  }
  rest.remove_prefix(whole ? length : 1);
  return whole ? code : no_character;
}

/// Marks that change the direction of what follows, so that text could pass for another.
bool turns_direction(char32_t c) {
  return (c >= 0x202a && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069) || c == 0x200e || c == 0x200f;
}

bool steers(char32_t c) {
  return (c < 0x20 && c != '\n') || (c >= 0x7f && c < 0xa0) || c == no_character || turns_direction(c);
}

size_t columns_of(char32_t c) {
  if (c < 0x7f) return 1;
  static const locale_t unicode = newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  if (!unicode) return 1;
  auto before = uselocale(unicode);
  int columns = wcwidth(static_cast<wchar_t>(c));
  uselocale(before);
  return columns < 0 ? 1 : static_cast<size_t>(columns);
}

bool is_digit(char c) { return c >= '0' && c <= '9'; }

/// The digits that `text` begins with, without leading zeros.
std::string_view take_number(std::string_view& text) {
  auto end = std::find_if_not(text.begin(), text.end(), is_digit);
  auto digits = text.substr(0, static_cast<size_t>(end - text.begin()));
  text.remove_prefix(digits.size());
  digits.remove_prefix(std::min(digits.size(), digits.find_first_not_of('0')));
  return digits;
}

} // namespace

std::string printable(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    auto before = text;
    auto code = take_character(text);
    if (code == '\t')
      out += ' ';
    else if (steers(code))
      out += "\xef\xbf\xbd"; // U+FFFD
    else
      out += before.substr(0, before.size() - text.size());
  }
  return out;
}

std::string escaped(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    auto before = text;
    auto code = take_character(text);
    if (code == no_character || !steers(code)) {
      out += before.substr(0, before.size() - text.size());
      continue;
    }
    out += std::format("\\u{:04x}", static_cast<unsigned>(code));
  }
  return out;
}

size_t width_of(std::string_view text) {
  size_t out = 0;
  while (!text.empty()) out += columns_of(take_character(text));
  return out;
}

std::string shortened(std::string_view text, size_t width) {
  if (width_of(text) <= width) return std::string{text};
  if (width == 0) return {};
  size_t taken = 0;
  auto rest = text;
  while (!rest.empty()) {
    auto after = rest;
    taken += columns_of(take_character(after));
    if (taken > width - 1) break;
    rest = after;
  }
  auto begin = text.substr(0, text.size() - rest.size());
  while (begin.ends_with(' ')) begin.remove_suffix(1);
  return std::string{begin} + "\u2026";
}

bool natural_less(std::string_view a, std::string_view b) {
  const auto whole_a = a, whole_b = b;
  while (!a.empty() && !b.empty()) {
    if (is_digit(a[0]) && is_digit(b[0])) {
      auto x = take_number(a), y = take_number(b);
      if (x.size() != y.size()) return x.size() < y.size();
      if (x != y) return x < y;
    } else if (a[0] != b[0]) {
      return static_cast<unsigned char>(a[0]) < static_cast<unsigned char>(b[0]);
    } else {
      a.remove_prefix(1), b.remove_prefix(1);
    }
  }
  if (a.empty() != b.empty()) return a.empty();
  return whole_a < whole_b; // "c01" and "c1" differ
}

std::string wrap(const std::string& text, size_t indent, size_t width) {
  std::istringstream words{text};
  std::string out;
  size_t column = indent;
  for (std::string word; words >> word;) {
    auto size = static_cast<size_t>(std::count_if(word.begin(), word.end(), [](char c) { return (c & 0xc0) != 0x80; }));
    if (column > indent && column + 1 + size > width) {
      out += "\n" + std::string(indent, ' ');
      column = indent;
    }
    if (column > indent) out += ' ', ++column;
    out += word;
    column += size;
  }
  return out;
}

} // namespace troupe
