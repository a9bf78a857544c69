#include "messages/suggestion.hpp"

#include <algorithm>

namespace troupe {
namespace {

size_t edit_distance(const std::string& a, const std::string& b) { // two letters that changed places count once
  std::vector<std::vector<size_t>> d(a.size() + 1, std::vector<size_t>(b.size() + 1));
  for (size_t i = 0; i <= a.size(); ++i) d[i][0] = i;
  for (size_t j = 0; j <= b.size(); ++j) d[0][j] = j;
  for (size_t i = 1; i <= a.size(); ++i)
    for (size_t j = 1; j <= b.size(); ++j) {
      d[i][j] = std::min({d[i - 1][j] + 1, d[i][j - 1] + 1, d[i - 1][j - 1] + (a[i - 1] != b[j - 1])});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
        d[i][j] = std::min(d[i][j], d[i - 2][j - 2] + 1);
    }
  return d[a.size()][b.size()];
}

std::vector<std::string> nearest(const std::string& typed, const std::vector<std::string>& known) {
  constexpr size_t typed_max = 64, shown_max = 3;
  if (typed.empty() || typed.size() > typed_max) return {};
  std::vector<std::pair<size_t, std::string>> near;
  for (auto& word : known) {
    auto away = word.starts_with(typed) ? 1 : edit_distance(typed, word);
    if (away <= std::max<size_t>(1, word.size() / 3)) near.emplace_back(away, word);
  }
  std::stable_sort(near.begin(), near.end(), [](auto& a, auto& b) { return a.first < b.first; });
  std::vector<std::string> out;
  for (auto& [away, word] : near)
    if (out.size() < shown_max && away <= near.front().first + 1) out.push_back(word);
  return out;
}

} // namespace

std::string suggestion(const std::string& typed, const std::vector<std::string>& known) {
  std::string out;
  for (auto& word : nearest(typed, known)) out += (out.empty() ? ": did you mean \"" : "\" or \"") + word;
  return out.empty() ? out : out + "\"?";
}

} // namespace troupe
