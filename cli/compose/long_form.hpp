#pragma once

#include "cli/compose/compose.hpp"

#include <filesystem>

namespace troupe::compose {

/// Marks a mount or file whose path was relative, and so is one of the client.
inline constexpr const char* client_path_mark = "x-client-path";

struct path_base {
  std::filesystem::path directory;
  std::string home;

  std::string resolved(const std::string& path) const;
};

/// Rewrites the short forms of a file to the long ones, and its paths to absolute ones, so that files can be merged.
/// A value of an unexpected form stays as it is, and the conversion reports it.
void expand_short_forms(json& root, const path_base& base);

} // namespace troupe::compose
