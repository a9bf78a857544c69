#pragma once

#include "persist/store.hpp"

namespace troupe {

// Assigns IDs and counts versions for all changes, so that no planner can forget to. These functions do nothing until
// `next_id_migration` has been committed once.

/// Adds the writes of the IDs and versions to the batch, and names them in its events. `records` must have all earlier
/// changes of the batch's resources.
void keep_ids(const snapshot& records, batch& change);

/// For a cluster member, whose records may lag. It chooses the IDs of new resources and fills in the events. The
/// leader's `keep_ids` then does the rest.
void propose_ids(const snapshot& records, batch& change);

/// The next part of the work that gives IDs to the resources of older releases. nullopt: it is done, or has to wait
/// for the upgrade of a member.
std::optional<batch> next_id_migration(const snapshot& records);
/// All parts, for the single writer of a server without a cluster.
outcome<void> migrate_ids(store& db);

} // namespace troupe
