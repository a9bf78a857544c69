#pragma once

#include "actors/messaging/services.hpp"

namespace troupe {

/// From the store of a member: the event log is on disk up to there.
struct events_on_disk {
  uint64_t seq = 0;
};

/// A member's own tables of which table::reports has a copy for the others.
inline constexpr table reported_tables[] = {table::statuses,     table::warnings,   table::own_pools,
                                            table::own_networks, table::own_images, table::network_status};
inline bool is_reported(table where) {
  return std::find(std::begin(reported_tables), std::end(reported_tables), where) != std::end(reported_tables);
}

/// The NEWS actor: brings what happens on this member to the others, and theirs into this member's event log.
///
/// Each member asks the leader for the events that it lacks, and the leader asks each member. So there is no mesh, and
/// nothing depends on one message: who asks says how many events of each origin its log has (persist/origins.hpp).
/// An event comes after what it tells of: it leaves when the member's states are reported, and it is taken when the
/// tables have come as far as the sender's. If an answer skips events, all members are asked for a while.
caf::behavior news(caf::event_based_actor* self, services& with);

} // namespace troupe
