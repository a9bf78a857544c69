#include "actors/config/snapshot_pattern.hpp"

#include "actors/config/time_layout.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <charconv>

namespace troupe {
namespace {

constexpr std::string_view plain_layout = "2006-01-02-15-04-05", default_pattern = "snap%d";

outcome<std::string> value_of(std::string_view expression, int64_t seconds) {
  auto bar = expression.find('|');
  if (trimmed(expression.substr(0, bar)) != "creation_date")
    return fail(fault::invalid, "A snapshot pattern supports only the variable creation_date");
  if (bar == expression.npos) return in_layout(plain_layout, seconds);
  auto filter = trimmed(expression.substr(bar + 1));
  if (!filter.starts_with("date:")) return fail(fault::invalid, "A snapshot pattern supports only the filter date");
  auto layout = trimmed(filter.substr(5));
  bool quoted =
      layout.size() >= 2 && (layout.front() == '\'' || layout.front() == '"') && layout.back() == layout.front();
  if (!quoted) return fail(fault::invalid, "The date layout in a snapshot pattern must be quoted");
  return in_layout(layout.substr(1, layout.size() - 2), seconds);
}

uint64_t next_number(const std::vector<std::string>& taken, std::string_view front, std::string_view back) {
  uint64_t number = 0;
  for (std::string_view name : taken) {
    if (name.size() <= front.size() + back.size() || !name.starts_with(front) || !name.ends_with(back)) continue;
    auto middle = name.substr(front.size(), name.size() - front.size() - back.size());
    uint64_t found = 0;
    auto [end, bad] = std::from_chars(middle.data(), middle.data() + middle.size(), found);
    if (bad == std::errc{} && end == middle.data() + middle.size()) number = std::max(number, found + 1);
  }
  return number;
}

} // namespace

outcome<std::string> render_pattern(std::string_view pattern, int64_t seconds) {
  std::string out;
  for (auto rest = pattern; !rest.empty();) {
    auto open = rest.find("{{");
    out += rest.substr(0, open);
    if (open == rest.npos) break;
    auto close = rest.find("}}", open);
    if (close == rest.npos) return fail(fault::invalid, "A snapshot pattern has {{ without }}");
    auto value = value_of(trimmed(rest.substr(open + 2, close - open - 2)), seconds);
    if (!value) return value;
    out += *value;
    rest.remove_prefix(close + 2);
  }
  auto number = out.find("%d");
  if (number != out.npos && out.find("%d", number + 2) != out.npos)
    return fail(fault::invalid, "A snapshot pattern can have only one %d");
  return out;
}

outcome<std::string> next_snapshot_name(const std::vector<std::string>& taken, std::string_view pattern,
                                        int64_t seconds) {
  auto name = render_pattern(pattern.empty() ? default_pattern : pattern, seconds);
  if (!name) return name;
  auto at = name->find("%d");
  if (at == name->npos) {
    if (std::find(taken.begin(), taken.end(), *name) == taken.end()) return name;
    at = name->size() + 1;
    *name += "-%d";
  }
  auto front = name->substr(0, at), back = name->substr(at + 2);
  return front + std::to_string(next_number(taken, front, back)) + back;
}

} // namespace troupe
