#pragma once

#include "actors/config/value_forms.hpp"

#include <span>
#include <string_view>

namespace troupe {

/// One row per config key of a custom volume; validation and the metadata endpoint come from it.
struct volume_key {
  std::string_view key; // a trailing '*' stands for any suffix
  value_type type;
  std::string_view meaning;
  std::string_view fallback = {}; // shown as default
  std::string_view refused = {};  // why it cannot be set; empty: it works
};

/// The table, sorted by key. Its rows are in volumes.cpp.
std::span<const volume_key> volume_keys();

} // namespace troupe
