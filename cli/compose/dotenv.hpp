#pragma once

#include "cli/compose/interpolation.hpp"

namespace troupe::compose {

/// Adds the assignments of an env file to `into`. A value can refer to `known`, and otherwise to earlier assignments.
/// `is_raw`: quotes, comments and variables in values have no meaning.
outcome<void> read_dotenv(const input_file& file, text_map& into, variables& known, bool is_raw = false);

} // namespace troupe::compose
