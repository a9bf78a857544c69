#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// Changes ASCII letters only.
std::string to_lower(std::string_view text);

/// The entries of "a, b,c" without the spaces around them. Empty entries are left out.
std::vector<std::string> comma_list(std::string_view text);

} // namespace troupe
