#pragma once

#include "messages/config_key.hpp"

#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <string>

namespace troupe {

/// Appends the supported keys of a table to a section of the metadata.
void add_keys(nlohmann::json& section, std::span<const config_key> keys);

/// Every config key that can be set, and what rights there are, in the form that LXD's clients read: for their forms,
/// their help texts and the completion of command lines. From the tables by which requests are judged.
std::shared_ptr<const std::string> key_metadata_json();

} // namespace troupe
