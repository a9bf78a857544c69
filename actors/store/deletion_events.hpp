#pragma once

#include "persist/store.hpp"

namespace troupe {

/// Adds an event for each resource that the batch deletes along with another change, such as the snapshots of a deleted
/// instance. These come before that change's event, and have its requestor and operation. A damaged record is logged.
void add_deletion_events(const store& db, batch& change);

/// Whether add_deletion_events made this stored event for a part of another deleted resource.
bool is_cascaded_deletion(const snapshot& records, schema::Event::Reader event);

} // namespace troupe
