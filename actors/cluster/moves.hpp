#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"
#include "messages/placement.capnp.h"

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

/// Other members take over that member's instances on shared pools. fault::precondition: there are none.
struct heal_member {
  enum class cause : uint8_t {
    lease_expired, // from the leader
    operator_asks, // the member is switched off
    removal,       // it is about to be removed by force, and may still run
  };
  member_id lost = 0;
  cause why = cause::lease_expired;
  std::shared_ptr<const header> head = internal_header();
};

/// Work without an operation of its own that waits for actors or members. It runs on a fiber, and answers by itself.
struct fiber_work {
  std::function<void()> run;
};

/// Answered with a RebalancePlan. Nothing is moved.
struct show_rebalancing {
  message<schema::RebalancePost> request;
};
/// Answered with this member's MemberLoad, which includes its instances.
struct measure_load {};

/// The MOVES actor. (envelope<ClusterMemberStatePost>): evacuates this member, or restores it.
/// (envelope<RebalancePost>): rebalances the cluster. It reports this member's load. (create_volume):
/// copies a custom volume from another member. It performs the step "instance.depart". When it starts, it resumes its
/// jobs. On the leader it completes the moves of members that are offline.
caf::behavior moves(caf::event_based_actor* self, services& with);

} // namespace troupe
