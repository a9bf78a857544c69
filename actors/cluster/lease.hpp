#pragma once

#include "actors/messaging/services.hpp"

namespace troupe {

/// Whether the LEASE actor hears of changes in that table.
inline bool is_of_lease(table where) { return where == table::config || where == table::own_pools; }

/// The daemon is about to stop, and its instances keep running. Answered when the lease lasts long enough for an
/// upgrade, or cannot be extended.
struct extend_lease {};

/// The LEASE actor: renews this member's lease (actors/records/leases.hpp) and moves its fence along, as long as
/// cluster.healing_threshold is set and the member has a shared pool. After a time without the lease it forgets the
/// instances that others have taken over, and starts the rest again. It performs the steps of a takeover.
/// `threads` are its own, so that no other work delays a renewal.
caf::behavior lease(caf::event_based_actor* self, services& with, blocking_pool& threads);

} // namespace troupe
