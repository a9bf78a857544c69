#pragma once

#include <string>
#include <vector>

namespace troupe {

/// The lines that differ, after "- " or "+ ", with one line of context after "  ". "..." stands for the rest.
std::vector<std::string> line_diff(const std::vector<std::string>& before, const std::vector<std::string>& after);

} // namespace troupe
