#pragma once

#include <string_view>

namespace troupe {

/// Logs an error unless the statement holds. An unoptimized build also aborts, so that no test passes with it.
void check_invariant(bool holds, std::string_view statement);

} // namespace troupe
