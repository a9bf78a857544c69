#pragma once

#include <memory>
#include <string>

namespace troupe {

/// Every config key that can be set, and what rights there are, in the form that LXD's clients read: for their forms,
/// their help texts and the completion of command lines. From the tables by which requests are judged.
std::shared_ptr<const std::string> key_metadata_json();

} // namespace troupe
