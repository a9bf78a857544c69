#pragma once

#include "actors/config/config_keys.hpp"

namespace troupe {

std::span<const config_key> project_keys();

/// Keys and values as such; whether the project's instances agree is checked in project_hooks.cpp.
outcome<void> check_project_config(const config_map& config);

/// The value in force: what is set, else the key's default.
std::string_view project_value_of(const config_map& config, std::string_view key);

} // namespace troupe
