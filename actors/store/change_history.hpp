#pragma once

#include "actors/resources/secrets.hpp"
#include "persist/store.hpp"

namespace troupe {

/// In the changes of a deletion, {deleted_with_field, LIST} has the number of resources that were deleted with it.
inline constexpr const char* deleted_with_field = "deleted_with";

/// Adds the old and new values of the resources that the batch writes to the lifecycle events that announce them. It
/// also erases what an apply has recorded about a resource that the batch creates or deletes, so that no apply prunes
/// another resource of the same name. A damaged record is logged, and leaves the batch without these additions.
void add_change_history(const store& db, batch& change);

} // namespace troupe
