#pragma once

#include <string>

namespace troupe {

/// MAJOR.MINOR.PATCH. It changes with each commit, so only release.cpp includes the generated version.hpp.
std::string release_version();

} // namespace troupe
