#include "actors/config/time_layout.hpp"

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <format>
#include <iterator>

namespace troupe {
namespace {

struct word_row {
  std::string_view word, format; // of strftime
  bool whole = false;            // no small letter may follow: "Janet" is no month
};
// Of two words that begin alike the longer one stands first.
constexpr word_row words[] = {
    {"January", "%B"}, {"Jan", "%b", true}, {"Monday", "%A"}, {"Mon", "%a", true}, {"MST", "%Z"},  {"002", "%j"},
    {"01", "%m"},      {"02", "%d"},        {"03", "%I"},     {"04", "%M"},        {"05", "%S"},   {"06", "%y"},
    {"15", "%H"},      {"1", "%-m"},        {"2006", "%Y"},   {"2", "%-d"},        {"__2", "%_j"}, {"_2006", "_%Y"},
    {"_2", "%e"},      {"3", "%-I"},        {"4", "%-M"},     {"5", "%-S"},        {"PM", "%p"},   {"pm", "%P"},
};
// After a '-' (always an offset) or a 'Z' (which stands for none).
constexpr std::string_view zones[] = {"07:00:00", "070000", "07:00", "0700", "07"};

bool is_small(std::string_view text) { return !text.empty() && text[0] >= 'a' && text[0] <= 'z'; }
bool is_digit(std::string_view text) { return !text.empty() && text[0] >= '0' && text[0] <= '9'; }

/// How much of the layout was a word; its text is added. 0: none begins here.
size_t add_word(std::string& out, std::string_view layout, const std::tm& at) {
  auto row = std::find_if(std::begin(words), std::end(words), [&](auto& r) {
    return layout.starts_with(r.word) && !(r.whole && is_small(layout.substr(r.word.size())));
  });
  if (row == std::end(words)) return 0;
  char text[64];
  out.append(text, std::strftime(text, sizeof text, std::string{row->format}.c_str(), &at));
  return row->word.size();
}

size_t add_zone(std::string& out, std::string_view layout, const std::tm& at) {
  if (layout[0] != '-' && layout[0] != 'Z') return 0;
  auto form = std::find_if(std::begin(zones), std::end(zones), [&](auto z) { return layout.substr(1).starts_with(z); });
  if (form == std::end(zones)) return 0;
  auto offset = std::labs(at.tm_gmtoff);
  if (layout[0] == 'Z' && offset == 0) {
    out += 'Z';
    return form->size() + 1;
  }
  out += at.tm_gmtoff < 0 ? '-' : '+';
  const long parts[] = {offset / 3600, offset / 60 % 60, offset % 60};
  const long* part = parts;
  for (size_t i = 0; i < form->size(); ++i) {
    if ((*form)[i] == ':') {
      out += ':';
      continue;
    }
    out += std::format("{:02}", *part++);
    ++i;
  }
  return form->size() + 1;
}

/// ".000" are digits of a second, ".999" the same without zeros at the end.
size_t add_fraction(std::string& out, std::string_view layout) {
  if ((layout[0] != '.' && layout[0] != ',') || layout.size() < 2 || (layout[1] != '0' && layout[1] != '9')) return 0;
  auto end = std::min(layout.find_first_not_of(layout[1], 1), layout.size());
  if (is_digit(layout.substr(end))) return 0;
  if (layout[1] == '0') out += layout.substr(0, end);
  return end;
}

} // namespace

std::string in_layout(std::string_view layout, int64_t seconds) {
  auto when = static_cast<time_t>(seconds);
  std::tm at{};
  localtime_r(&when, &at);
  std::string out;
  while (!layout.empty()) {
    auto used = add_word(out, layout, at);
    if (used == 0) used = add_zone(out, layout, at);
    if (used == 0) used = add_fraction(out, layout);
    if (used == 0) out += layout[used++];
    layout.remove_prefix(used);
  }
  return out;
}

} // namespace troupe
