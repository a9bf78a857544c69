#pragma once

#include "actors/archives/lost_things.hpp"

namespace troupe {

/// An entry of the trash can outlive the networks, volumes and profiles that it refers to, and must not keep a
/// recovery waiting for them. Removes these references, and names each in `found.left`.
void drop_deleted_references(const snapshot& records, found_things& found);

} // namespace troupe
