#pragma once

#include <string>
#include <vector>

namespace troupe {

/// ": did you mean "list"?", with the three nearest words of `known` at most; or nothing.
std::string suggestion(const std::string& typed, const std::vector<std::string>& known);

} // namespace troupe
