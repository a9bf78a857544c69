#include "net/ranges.hpp"

#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr size_t ranges_max = 64;

} // namespace

std::vector<std::string_view> split_list(std::string_view text) {
  auto parts = text.empty() ? std::vector{text} : split(text, ',');
  for (auto& part : parts) part = trimmed(part, " ");
  return parts;
}

std::optional<std::vector<address_range>> parse_ranges(std::string_view text, int family) {
  std::vector<address_range> out;
  for (auto part : split_list(text)) {
    auto dash = part.find('-');
    if (dash == part.npos || out.size() == ranges_max) return {};
    auto first = parse_ip(trimmed(part.substr(0, dash), " "), family);
    auto last = parse_ip(trimmed(part.substr(dash + 1), " "), family);
    if (!first || !last || last->bytes < first->bytes) return {};
    out.push_back({*first, *last});
  }
  return out;
}

} // namespace troupe
