#pragma once

#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// A string field of an object from the server; empty if it is missing or has another type.
inline std::string text_of(const nlohmann::json& object, std::string_view key) {
  auto at = object.find(key);
  return at != object.end() && at->is_string() ? at->get<std::string>() : std::string{};
}

/// The same for a key of the object's configuration.
inline std::string config_of(const nlohmann::json& object, std::string_view key) {
  auto config = object.find("config");
  return config != object.end() ? text_of(*config, key) : std::string{};
}

/// The strings of a list field, joined by `separator`; empty if the field is missing or null.
inline std::string listed(const nlohmann::json& object, std::string_view key, std::string_view separator) {
  auto at = object.find(key);
  return at != object.end() && at->is_array() ? joined(at->get<std::vector<std::string>>(), separator) : std::string{};
}

} // namespace troupe
