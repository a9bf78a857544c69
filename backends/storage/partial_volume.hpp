#pragma once

#include "backends/storage/storage_driver.hpp"

namespace troupe {

// A partial volume holds what a cut transfer has received of one snapshot, or of the present state. It has no record in
// the database: its name says all that is known about it, and no instance or custom volume can have such a name. Its
// content is never trusted. As a `volume_request::base`, a driver may use it up instead of copying it.

struct partial_name {
  std::string project;         // the ID of the target's project
  std::string transfer, state; // hexadecimal digests of what was sent by whom, and of the snapshot's name
  int64_t kept_at = 0;         // seconds since the epoch
};

/// The name under which the volume `received` is kept.
volume_id partial_volume_id(const volume_id& received, const partial_name& name);
std::optional<partial_name> parse_partial_name(const volume_id& volume);
inline bool is_partial_volume(const volume_id& volume) { return parse_partial_name(volume).has_value(); }

} // namespace troupe
