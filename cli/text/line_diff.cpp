#include "cli/text/line_diff.hpp"

#include <algorithm>
#include <cstdint>
#include <span>

namespace troupe {
namespace {

using diff_side = std::span<const std::string>;

constexpr size_t diff_cells_max = size_t{1} << 24U; // beyond it, all of the changed part counts as replaced

void add_marked(std::vector<std::string>& to, const char* mark, diff_side lines) {
  for (const auto& line : lines) to.push_back(mark + line);
}

// By the longest common subsequence.
void add_edits(std::vector<std::string>& to, diff_side a, diff_side b) {
  size_t i = 0, j = 0;
  if (a.size() * b.size() <= diff_cells_max) {
    std::vector common(a.size() + 1, std::vector<uint32_t>(b.size() + 1));
    for (auto x = a.size(); x-- > 0;)
      for (auto y = b.size(); y-- > 0;)
        common[x][y] = a[x] == b[y] ? common[x + 1][y + 1] + 1 : std::max(common[x + 1][y], common[x][y + 1]);
    while (i < a.size() && j < b.size()) {
      if (a[i] != b[j]) {
        to.push_back(common[i + 1][j] >= common[i][j + 1] ? "- " + a[i++] : "+ " + b[j++]);
        continue;
      }
      to.push_back("  " + a[i++]);
      ++j;
    }
  }
  add_marked(to, "- ", a.subspan(i));
  add_marked(to, "+ ", b.subspan(j));
}

} // namespace

std::vector<std::string> line_diff(const std::vector<std::string>& before, const std::vector<std::string>& after) {
  auto [a, b] = std::ranges::mismatch(before, after);
  auto [a_end, b_end] =
      std::mismatch(before.rbegin(), std::reverse_iterator{a}, after.rbegin(), std::reverse_iterator{b});
  std::vector<std::string> all, out;
  add_marked(all, "  ", {before.begin(), a});
  add_edits(all, {a, a_end.base()}, {b, b_end.base()});
  add_marked(all, "  ", {a_end.base(), before.end()});
  auto differs = [&](size_t at) { return at < all.size() && all[at][0] != ' '; };
  for (size_t at = 0; at < all.size(); ++at) {
    if (differs(at) || differs(at + 1) || (at > 0 && differs(at - 1)))
      out.push_back(all[at]);
    else if (out.empty() || out.back() != "...")
      out.emplace_back("...");
  }
  return out;
}

} // namespace troupe
