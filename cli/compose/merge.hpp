#pragma once

#include "cli/compose/file_tree.hpp"
#include "cli/compose/long_form.hpp"

namespace troupe::compose {

/// Reads the files, resolves `extends`, and merges them in their order. The result has the long forms.
outcome<json> merged_files(const std::vector<input_file>& files, const path_base& base, variables& known);

} // namespace troupe::compose
