#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace troupe {

/// The result of one check.
struct finding {
  enum level : uint8_t { ok, warning, error }; // a warning may be intended

  std::string check;
  level status = ok;
  std::string message;
  std::vector<std::string> fix = {}; // shell commands for the host
};
using finding_list = std::vector<finding>;

} // namespace troupe
