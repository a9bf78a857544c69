#pragma once

#include "actors/cluster/healing.hpp"
#include "actors/cluster/members.hpp"
#include "actors/messaging/actor_fibers.hpp"

namespace troupe {

/// A member whose last message is more recent than this counts as answering.
inline constexpr std::chrono::milliseconds member_answer_time{1000};
bool has_just_answered(const cluster_view& cluster, member_id who);

/// What the MEMBERS actor does while this member leads: it marks members offline, assigns the votes, completes
/// removals, revokes leases and starts failovers.
class leader_duties {
public:
  /// `review` must call `follow` and, on the leader, `assign_votes`.
  leader_duties(caf::event_based_actor* self, services& with, std::function<void()> review)
      : with_{with}, review_{std::move(review)}, fibers_{self} {}

  /// Starts or ends a term. `was_stalled`: this daemon has not been listening, so the silence of others means nothing.
  void follow(const cluster_view::standing& standing, bool was_stalled);
  /// Answers `relieve_member`.
  void relieve(member_id who, const reply_promise<void>& promise);

  // These require a term.

  /// Starts the next change of the voters, if one is due. A refused change is tried again at the next review.
  void assign_votes(const snapshot& records, const cluster_view::standing& standing);
  void start_failovers(const snapshot& records);
  /// Adds who has gone offline, come back or left, and the leases that have expired.
  void add_member_changes(batch& into, const snapshot& records, const cluster_view::standing& standing);

private:
  using clock = cluster_view::clock;

  /// What this leader has observed since its election.
  struct leader_term {
    clock::time_point since = clock::now();
    std::map<member_id, clock::time_point> first_seen = {};
    std::set<member_id> drained = {}; // leaving members whose last events were waited for
    lease_watch leases = {};
  };
  struct announced_shutdown {
    clock::time_point since;
    uint64_t boot;
  };

  leader_term& term();
  uint64_t boot_of(member_id who) const;
  clock::duration silence_of(member_id who);
  std::vector<duty_facts> observed_members(const snapshot& records, const cluster_view::standing& standing);
  void answer_handovers(const cluster_view::standing& standing, bool is_settled);
  void review_handovers_soon();
  void drain_events(member_id leaving);
  void change_vote(const change_duty& change);

  services& with_;
  const std::function<void()> review_;
  std::optional<leader_term> term_;
  std::map<member_id, announced_shutdown> shutting_down_;
  std::multimap<member_id, reply_promise<void>> handovers_;
  bool is_changing_votes_ = false, is_review_scheduled_ = false;
  actor_fibers fibers_;
};

/// For a fiber of the MEMBERS actor: answers `give_up_vote`.
void hand_over_vote(caf::event_based_actor* self, services& with);

} // namespace troupe
