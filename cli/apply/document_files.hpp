#pragma once

#include "messages/error.hpp"

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

namespace troupe {

/// Reads files, directories and "-" (stdin) as one document, and resolves its references to secrets.
/// Nothing is skipped that a prune would then delete: an empty or unreadable file is an error.
outcome<nlohmann::json> read_document_files(const std::vector<std::string>& paths);

} // namespace troupe
