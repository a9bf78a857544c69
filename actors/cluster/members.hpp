#pragma once

#include "actors/cluster/duties.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/operations/operations.hpp"

namespace troupe {

/// A change of member_change.hpp or member_groups.hpp. -> unit
struct change_members {
  change_plan plan;
};

/// A token with which a server of that name can join. It ends with its operation. -> invited_member
struct invite_member {
  std::shared_ptr<const header> head;
  std::string name;
};
struct invited_member {
  operation_record record;
  std::string secret;
};

/// Answered with unit when the member that is leaving has no record any more, or this server has left.
struct await_departure {
  member_id who = 0;
};

/// Asks another member who the members are, and leaves the cluster if this server is none any more. -> unit
struct ask_for_peers {
  member_id whom = 0;
};

/// Makes the only member of a cluster a standalone server again. -> unit
struct dissolve_cluster {};

/// The daemon is about to end: other members shall lead and vote in its place, as far as there are any. -> unit, within
/// three seconds
struct give_up_vote {};
/// For the leader: that member's daemon is about to end. -> unit, when nothing more can be handed over;
/// fault::unavailable: this member does not lead, or not any more
struct relieve_member {
  member_id who = 0;
};

/// Whether the MEMBERS actor hears of changes in that table.
inline bool is_of_membership(table where) {
  return where == table::members || where == table::member_config || where == table::invitations ||
         where == table::cluster_facts;
}

/// What the records and the cluster's log say of all members. Who is online counts as answering.
std::vector<duty_facts> duty_facts_of(const snapshot& records, const cluster_view::standing& now);

/// The MEMBERS actor. On the leader it also keeps the records of who is offline, gives out the votes, revokes leases
/// and completes removals. It asks the members that it does not hear from whether it is still one of them, and
/// keeps the warnings of health.hpp.
caf::behavior members(caf::event_based_actor* self, services& with);

} // namespace troupe
