#pragma once

#include "messages/error.hpp"

#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

namespace troupe {

/// Reads the operation at that URL, with its details.
using operation_reader = std::function<outcome<nlohmann::json>(const std::string& url)>;

/// A line with a progress bar for the operation, and below it for each descendant that runs.
std::vector<std::string> operation_tree(const nlohmann::json& operation, const operation_reader& read);

} // namespace troupe
