#pragma once

#include "runtime/base/text.hpp"

namespace troupe {

/// The entries of "a, b,c" without the spaces around them. Empty entries are left out.
inline std::vector<std::string> comma_list(std::string_view text) {
  auto out = words_of(text);
  std::erase(out, "");
  return out;
}

} // namespace troupe
