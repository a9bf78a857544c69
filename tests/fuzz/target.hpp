#pragma once

#include <cstdio>
#include <cstdlib>
#include <map>
#include <string_view>

namespace troupe::fuzz {

/// Feeds one input to a parser. Returns whether the parser accepted it.
using target = bool (*)(std::string_view input);

inline std::map<std::string_view, target>& targets() {
  static std::map<std::string_view, target> all;
  return all;
}

/// Define one at namespace scope for each target.
struct registration {
  registration(std::string_view name, target run) { targets().emplace(name, run); }
};

/// Aborts, which libFuzzer reports as a finding.
inline void require(bool holds, const char* property) {
  if (holds) return;
  std::fprintf(stderr, "Violated: %s\n", property);
  std::abort();
}

} // namespace troupe::fuzz
