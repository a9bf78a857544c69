#pragma once

#include "cli/compose/interpolation.hpp"

namespace troupe::compose {

using key_path = std::vector<std::string>;

/// One Compose file. Its scalars are text or null.
struct file_tree {
  json root;
  std::vector<key_path> replaced; // by the tags !reset and !override
};

/// Resolves anchors, merge keys and variables.
outcome<file_tree> parse_file(const input_file& file, variables& known);

/// The file's `name` before the interpolation, or "".
std::string written_name(const input_file& file);

} // namespace troupe::compose
