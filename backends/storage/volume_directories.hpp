#pragma once

// The owner and mode of new directories in a mounted custom volume. `initial` has the validated keys initial.uid,
// initial.gid and initial.mode; the IDs are those that a guest sees. These functions block.

#include "backends/instance/root_mount.hpp"
#include "messages/config_map.hpp"
#include "messages/error.hpp"

namespace troupe {

inline constexpr std::string_view initial_directory_mode = "0711";

/// Those of the three keys that `config` sets.
config_map initial_owner_in(const config_map& config);

/// For the top directory of a new volume.
outcome<void> set_initial_owner(const root_mount& volume, const config_map& initial);

/// Creates the missing directories of `path`, and changes none that exists. fault::invalid: a symbolic link leads out
/// of the volume.
outcome<void> create_in_volume(const root_mount& volume, std::string_view path, const config_map& initial);

} // namespace troupe
