#pragma once

#include "messages/unique_fd.hpp"

#include <optional>
#include <string>

namespace troupe {

/// Whether an overlay whose layers are idmapped mounts works on the file system of `scratch`: tried with real mounts in
/// a mount namespace of their own, which goes away with them. `scratch` is made, and left for the caller to remove.
/// Whoever mounts a container must do as this does: one idmapped mount of the directory that holds upper and work, and
/// the overlay mounted with the shifted root as file system user and group.
/// Nothing: that cannot be told while the disk is full.
std::optional<bool> can_overlay_idmapped(const std::string& scratch);

/// A user namespace with an arbitrary map, to try idmapped mounts with. errno is set on failure.
unique_fd make_probe_namespace();

} // namespace troupe
