#pragma once

#include "actors/records/project_homes.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <utility>

namespace troupe {

/// Puts the instances of several projects into one order, by boot.autostart.priority or boot.stop.priority.
///
/// The priorities of a restricted project order only its own instances. Its highest one counts as the priority 0 of the
/// other projects, and its lower ones follow before any negative priority. Each step can make others wait, so those
/// beyond `steps_max` are merged into the last one.
class boot_order {
public:
  /// The greatest comes first, and equal ones go together.
  using place = std::pair<int64_t, int64_t>;

  /// `records` must outlive it.
  explicit boot_order(const snapshot& records) : records_{records} {}

  bool is_confined(const std::string& project) {
    auto [at, is_new] = restricted_.try_emplace(project);
    if (is_new) at->second = is_true(get(project_config(records_, project), "restricted"));
    return at->second;
  }

  /// Call this for all instances before the first `place_of`.
  void add(const std::string& project, int64_t priority) {
    if (!is_confined(project)) return;
    auto& highest = steps_[project];
    highest.insert(priority);
    if (highest.size() >= steps_max) highest.erase(std::prev(highest.end()));
  }

  place place_of(const std::string& project, int64_t priority) const {
    auto own = steps_.find(project);
    if (own == steps_.end()) return {priority, 0};
    return {0, -std::ranges::count_if(own->second, [&](int64_t other) { return other > priority; })};
  }

private:
  static constexpr size_t steps_max = 5;

  const snapshot& records_;
  std::map<std::string, bool> restricted_;
  std::map<std::string, std::set<int64_t, std::greater<>>> steps_; // the priorities before each project's last step
};

} // namespace troupe
