#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"

namespace troupe {

/// For a fiber of that actor. Events bypass Raft, and a removed member cannot relay its last ones. Returns when they
/// have arrived, or after a warning in the log.
void await_last_events(caf::event_based_actor* self, services& with, member_id leaving);

} // namespace troupe
