#include "actors/config/inherited_setting.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/records/project_homes.hpp"

#include <cstdlib>

namespace troupe {

std::string inherited_setting(const snapshot& records, std::string_view project, std::string_view key) {
  auto config = project_config(records, project);
  auto own = get(config, key);
  return own.empty() ? server_text(records, key) : std::string{own};
}

int64_t inherited_number(const snapshot& records, std::string_view project, std::string_view key) {
  auto value = inherited_setting(records, project, key);
  // Validated when it was set. These are hours or days, and a million hours still fit into nanoseconds.
  return std::min(std::strtoll(value.c_str(), nullptr, 10), 1'000'000LL);
}

} // namespace troupe
