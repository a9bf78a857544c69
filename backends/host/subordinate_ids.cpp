#include "backends/host/subordinate_ids.hpp"

#include "runtime/base/io.hpp"

#include <algorithm>
#include <cstdio>
#include <optional>
#include <sstream>

namespace troupe {
namespace {

constexpr uint64_t ids_least = 65536;

struct range {
  uint64_t first = 0, count = 0;
};

std::string content_of(const char* path) { return read_whole_file(path).value_or(""); }

std::optional<range> granted_to_root(const std::string& table) {
  std::istringstream lines{table};
  for (std::string line; std::getline(lines, line);) {
    unsigned long first = 0, count = 0;
    if (std::sscanf(line.c_str(), "root:%lu:%lu", &first, &count) == 2 && count >= ids_least && first <= UINT32_MAX)
      return range{first, count};
  }
  return std::nullopt;
}

/// How many ids from `first` on are in this range.
uint64_t reach(const range& in, uint64_t first) {
  return first >= in.first && first < in.first + in.count ? in.first + in.count - first : 0;
}

uint64_t reach(const std::string& map, uint64_t first) {
  std::istringstream lines{map};
  range one;
  for (uint64_t host = 0; lines >> one.first >> host >> one.count;)
    if (auto ids = reach(one, first)) return ids;
  return 0;
}

} // namespace

id_facts read_id_facts() {
  return {content_of("/etc/subuid"), content_of("/etc/subgid"), content_of("/proc/self/uid_map"),
          content_of("/proc/self/gid_map")};
}

id_range subordinate_ids(const id_facts& host) {
  auto ids = granted_to_root(host.subuid).value_or(range{1'000'000, 1'000'000'000});
  auto count =
      std::min({ids.count, UINT32_MAX - ids.first, reach(host.uid_map, ids.first), reach(host.gid_map, ids.first)});
  if (auto groups = granted_to_root(host.subgid)) count = std::min(count, reach(*groups, ids.first));
  return {static_cast<uint32_t>(ids.first), static_cast<uint32_t>(std::max(count, ids_least))};
}

} // namespace troupe
