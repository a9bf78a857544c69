#pragma once

#include "runtime/base/text.hpp"

#include <string>
#include <string_view>

namespace troupe {

/// Decodes a path of /proc/self/mountinfo or /proc/swaps, where the kernel writes a space as \040.
inline std::string mount_field(std::string_view field) {
  std::string out{field};
  for (auto at = out.find('\\'); at != out.npos; at = out.find('\\', at + 1))
    if (auto code = parse_number<char>(out.substr(at + 1, 3), 8)) out.replace(at, 4, 1, *code);
  return out;
}

} // namespace troupe
