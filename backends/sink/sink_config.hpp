#pragma once

#include "messages/config_key.hpp"

#include <chrono>

namespace troupe {

struct sink_type {
  std::string_view name;
  std::span<const config_key> keys;
};
std::span<const sink_type> sink_types();
/// Empty for an unknown type.
std::span<const config_key> sink_keys(std::string_view type);
inline const config_key* find_sink_key(std::string_view type, std::string_view key) {
  return find_key(sink_keys(type), key);
}

/// 1 to 255 ASCII letters, digits and characters of `marks`.
bool is_sink_word(std::string_view value, std::string_view marks);

/// A known type, known keys, well-formed values, nothing missing. `config` holds the secrets too.
outcome<void> check_sink_config(std::string_view type, const config_map& config);

/// The value or the table's fallback.
std::string sink_setting(std::string_view type, const config_map& config, std::string_view key);
/// The key "timeout".
std::chrono::milliseconds sink_timeout(std::string_view type, const config_map& config);
/// Name of the file below the sinks' directory.
std::string sink_file_name(const std::string& sink, const config_map& config);

/// The bytes of the key "secret"; empty if it is malformed.
std::string signing_key_of(std::string_view secret);

} // namespace troupe
