#pragma once

#include "messages/error.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace troupe {

/// Replaces the longest alias with which `words` begin, as `lxc` does it. Nothing: they begin with none.
outcome<std::optional<std::vector<std::string>>> expand_alias(const std::map<std::string, std::string>& aliases,
                                                              const std::vector<std::string>& words);

} // namespace troupe
