#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"

#include <optional>

// The settings of an application container. An image's defaults are the keys "image.oci.*", which an update replaces.
// The user's keys "oci.*", "environment.*" and "health.*" take precedence. All functions take the expanded config.
namespace troupe {

inline bool is_application(const config_map& config) { return get(config, "image.type") == "oci"; }

/// Sets the mark by which Incus' client recognizes one.
void mark_application(config_map& own_config);

/// Adds the image's defaults as the user's keys. It changes nothing for other instances.
config_map with_image_defaults(config_map config);

/// The keys "environment.*" of any instance, and the variables of an application's image.
config_map environment_in(const config_map& config);

/// The entrypoint, followed by the command.
outcome<std::vector<std::string>> application_command(const config_map& with_defaults);

/// "SIGQUIT", "quit", "3" or "SIGRTMIN+3".
std::optional<int> parse_signal(std::string_view name);

/// The first key whose change lets its author run a program in the instance; empty if there is none.
std::string changed_command_key(const config_map& before, const config_map& after);

} // namespace troupe
