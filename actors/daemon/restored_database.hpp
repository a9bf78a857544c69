#pragma once

#include "actors/messaging/services.hpp"

namespace troupe {

// A database that was restored from a copy is older than the storage pools. A record of it can then have the name of
// another instance's volume, or the snapshots of an instance that has a new name. Its deletion would destroy them.

/// If the database of a standalone server is a copy, compares it with the labels in the pools. It removes the records
/// whose volumes have been renamed or replaced, so that a recovery finds those, and it records newer snapshots.
/// Returns the titles of the removed records. Fails if a pool with instances or volumes cannot be read, unless the
/// administrator has declared it lost.
///
/// Blocks. It must run before the actors, which overwrite the labels and delete stopped ephemeral instances.
outcome<std::vector<std::string>> reconcile_restored_database(const services& with);

/// Needs the actors.
void warn_of_removed_records(const services& with, const std::vector<std::string>& titles);

} // namespace troupe
