#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/cluster_view.hpp"

#include <set>

namespace troupe {

/// Asks other members who belongs to the cluster. This member may have been removed while it was away, or the leader
/// may have joined since. Part of the MEMBERS actor.
class peer_discovery {
public:
  peer_discovery(caf::event_based_actor* self, services& with) : with_{with}, fibers_{self} {}

  /// For a fiber: stores that member's list if it is newer, or leaves the cluster. No answer is not an error.
  void ask(member_id whom);
  /// Asks the next member that is silent, in the background. A leader asks too: the only voter of a cluster still leads
  /// after the others have continued without it.
  void ask_next_silent(const cluster_view::standing& standing);

private:
  void store_if_newer(const message<schema::Peers>& peers);
  void leave_cluster();

  services& with_;
  std::set<member_id> asked_; // without an answer yet
  size_t next_silent_ = 0;
  actor_fibers fibers_;
};

} // namespace troupe
