#include "net/ranges.hpp"

#include "runtime/base/text.hpp"
#include <algorithm>
#include <tuple>

namespace troupe {
namespace {

constexpr size_t ranges_max = 64;

bool comes_before(const cidr& a, const cidr& b) { return std::tie(a.family, a.bytes) < std::tie(b.family, b.bytes); }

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

address_list merged(std::vector<address_range> ranges) {
  std::ranges::sort(ranges, comes_before, &address_range::first);
  address_list out;
  for (auto& range : ranges)
    if (out.empty() || comes_before(out.back().last, range.first))
      out.push_back(range);
    else
      out.back().last = std::max(out.back().last, range.last, comes_before);
  return out;
}

bool contains(const address_list& list, const cidr& address) {
  auto at = std::ranges::lower_bound(list, address, comes_before, &address_range::last);
  return at != list.end() && !comes_before(address, at->first);
}

address_range range_of(const cidr& subnet) {
  address_range out{network_of(subnet), nth_address(subnet, -1)};
  out.first.prefix = out.last.prefix = subnet.width();
  return out;
}

std::vector<cidr> subnets_of(const address_range& range) {
  if (range.first.bytes == range.last.bytes) return {{range.first.family, range.first.width(), range.first.bytes}};
  std::vector<cidr> out;
  for (cidr next{range.first.family, range.first.width(), range.first.bytes};;) {
    auto fits = [&](const address_range& block) {
      return block.first.bytes == next.bytes && block.last.bytes <= range.last.bytes;
    };
    while (next.prefix > 0 && fits(range_of({next.family, next.prefix - 1, next.bytes}))) --next.prefix;
    auto last = range_of(out.emplace_back(next)).last;
    if (last.bytes >= range.last.bytes) return out;
    next = nth_address(last, 1);
  }
}

std::optional<address_range> parse_address_range(std::string_view text) {
  if (auto subnet = text.find('/') == text.npos ? parse_ip(text) : parse_cidr(text)) return range_of(*subnet);
  auto ranges = parse_ranges(text, text.find(':') == text.npos ? AF_INET : AF_INET6);
  return ranges && ranges->size() == 1 ? std::optional{ranges->front()} : std::nullopt;
}

address_list address_list_of(const std::vector<std::string>& texts) {
  std::vector<address_range> out;
  for (auto& text : texts)
    if (auto range = parse_address_range(text)) out.push_back(*range);
  return merged(std::move(out));
}

std::optional<port_list> parse_ports(std::string_view text) {
  port_list out;
  for (auto part : split(trimmed(text), ',')) {
    auto dash = part.find('-');
    auto first = parse_number<uint16_t>(trimmed(part.substr(0, dash)));
    auto last = dash == part.npos ? first : parse_number<uint16_t>(trimmed(part.substr(dash + 1)));
    if (!first || !last || *last < *first) return std::nullopt;
    out.push_back({*first, *last});
  }
  return out;
}

size_t count_ports(const port_list& list) {
  size_t out = 0;
  for (auto [first, last] : list) out += last - first + 1;
  return out;
}

std::optional<size_t> position_of(const port_list& list, uint16_t port) {
  size_t before = 0;
  for (auto [first, last] : list) {
    if (first <= port && port <= last) return before + port - first;
    before += last - first + 1;
  }
  return std::nullopt;
}

uint16_t port_at(const port_list& list, size_t position) {
  for (auto [first, last] : list) {
    if (first + position <= last) return static_cast<uint16_t>(first + position);
    position -= last - first + 1;
  }
  return 0;
}

} // namespace troupe
