#pragma once

#include "actors/archives/lost_things.hpp"

namespace troupe {

/// An entry of the trash can outlive the networks, volumes and profiles that it refers to, and must not keep a
/// recovery waiting for them. Removes these references. A volume that another instance uses is attached read-only, so
/// that it stays in that instance's snapshots. Names each change in `found.left`.
void adapt_trash_entries(const snapshot& records, found_things& found);

} // namespace troupe
