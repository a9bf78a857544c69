#pragma once

#include "cli/compose/compose.hpp"

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

namespace troupe {

// Nothing is skipped that a prune would then delete: an empty or unreadable file is an error.

/// Reads files, directories and "-" (stdin), each file once.
outcome<std::vector<input_file>> read_input_files(const std::vector<std::string>& paths);

/// Joins the files of `paths` to one document, and resolves its references to secrets.
outcome<nlohmann::json> joined_document(const std::vector<input_file>& files, const std::vector<std::string>& paths);

} // namespace troupe
