#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"

namespace troupe {

// All are for the member that has the instance, and are answered with an operation_record.

/// A running instance is stopped and started again, unless it moves live. Another name, pool or project in the request
/// is given to it afterwards.
struct move_to_member {
  envelope<schema::RenameInstance> request;
  std::string name, target; // a member or @GROUP
};

/// The copy is made beside its original, and then moved.
struct copy_to_member {
  envelope<schema::CreateInstance> request;
  member_id to = 0;
};

/// This one is for the leader: that member's lease stands revoked. fault::precondition: there is nothing to do.
struct heal_member {
  member_id lost = 0;
};

/// The MOVES actor. (envelope<ClusterMemberStatePost>): evacuates this member, or restores it. (create_volume):
/// copies a custom volume from another member. It performs the step "instance.depart".
caf::behavior moves(caf::event_based_actor* self, services& with, blocking_pool& threads);

/// More moves wait for their turn.
inline constexpr size_t moves_max = 4;

} // namespace troupe
