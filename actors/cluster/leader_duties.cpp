#include "actors/cluster/leader_duties.hpp"

#include "actors/cluster/last_events.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/member_requests.hpp"
#include "actors/messaging/readiness.hpp"

#include <algorithm>

namespace troupe {
namespace {

// Neither Raft nor another member reports when it is ready for the next change of the voters.
constexpr std::chrono::milliseconds handover_pause{20};

// Its entity distinguishes it from a call that has failed. Members of older releases compare the text.
error not_leader() { return {fault::unavailable, "This member is not the leader", "/1.0/cluster"}; }

outcome<void> request_relief(caf::event_based_actor* self, services& with, member_id leader) {
  if (leader == with.cluster->now().self) return await_reply<void>(self, handle_of(self), relieve_member{leader});
  const auto request = member_wide_request(internal_header(), [](request_builder ask) { ask.setHandOverVote(); });
  return call_member_and_wait(with, leader, request).map([](const member_reply&) {});
}

// A new leader announces itself to the others before its own actors learn that it leads.
bool is_leader_changing(const services& with, member_id asked, const error& refusal) {
  if (refusal.code != fault::unavailable) return false;
  return asked != with.cluster->now().leader || refusal.entity == not_leader().entity ||
         has_other_release(with.db.read(), asked);
}

// A leader first hands over the leadership, and then asks the new leader. A leader of an older release refuses.
void await_relief(caf::event_based_actor* self, services& with) {
  for (;; pause_for(handover_pause)) {
    member_id leader = 0;
    with.ready->wait_until([&] {
      leader = with.cluster->now().leader;
      return leader != 0;
    });
    const auto relieved = request_relief(self, with, leader);
    if (relieved || !is_leader_changing(with, leader, relieved.error())) return;
  }
}

} // namespace

bool has_just_answered(const cluster_view& cluster, member_id who) {
  return cluster_view::clock::now() - cluster.heard_from(who) < member_answer_time;
}

void hand_over_vote(caf::event_based_actor* self, services& with) {
  constexpr std::chrono::seconds patience{3};
  const auto standing = with.cluster->now();
  if (standing.votes.size() < 2 || standing.leader == 0) return;
  finishes_within(self, patience, [&] { await_relief(self, with); });
}

leader_duties::leader_term& leader_duties::term() {
  check_invariant(term_.has_value(), "only the leader has the leader's duties");
  return *term_;
}

void leader_duties::follow(const cluster_view::standing& standing, bool was_stalled) {
  if (!standing.leads()) answer_handovers(standing, false);
  if (!standing.leads() || was_stalled) term_.reset();
  if (standing.leads() && !term_) term_ = leader_term{};
}

// ---- offline members

// A member could not answer before this leader's election, or before its own admission.
cluster_view::clock::duration leader_duties::silence_of(member_id who) {
  return clock::now() - std::max(with_.cluster->heard_from(who), term().first_seen.at(who));
}

void leader_duties::add_member_changes(batch& into, const snapshot& records, const cluster_view::standing& standing) {
  const std::chrono::seconds offline_threshold{server_number(records, "cluster.offline_threshold")};
  const auto members = all_members(records);
  auto& first_seen = term().first_seen;
  for (const auto& member : members) first_seen.try_emplace(member.id, clock::now());
  if (first_seen.size() > members.size())
    std::erase_if(first_seen,
                  [&](auto& seen) { return !std::ranges::contains(members, seen.first, &member_facts::id); });

  for (const auto& member : members) {
    const bool is_self = member.id == standing.self;
    if (member.state == member_state::LEAVING && !standing.votes.contains(member.id))
      erase_member(into, records, member);
    else if (!member.online && (is_self || has_just_answered(*with_.cluster, member.id)))
      set_offline_since(into, member, 0);
    else if (const auto silence = silence_of(member.id); member.online && !is_self && silence > offline_threshold)
      set_offline_since(into, member, now_ns() - std::chrono::nanoseconds{silence}.count());
  }
  term().leases.revoke_expired(into, records, clock::now());
}

// A failover that is refused or fails becomes due again.
void leader_duties::start_failovers(const snapshot& records) {
  for (const auto lost : term().leases.due_for_healing(records, clock::now()))
    request_and_ignore(fibers_.self, with_.find(role::moves), heal_member{lost});
}

// ---- votes

uint64_t leader_duties::boot_of(member_id who) const { return with_.cluster->progress_of_members()[who].boot; }

void leader_duties::relieve(member_id who, const reply_promise<void>& promise) {
  shutting_down_[who] = {clock::now(), boot_of(who)};
  handovers_.emplace(who, promise);
  review_();
}

std::vector<duty_facts> leader_duties::observed_members(const snapshot& records,
                                                        const cluster_view::standing& standing) {
  constexpr std::chrono::seconds shutdown_time{5}; // after which a member that has announced its shutdown counts again
  std::erase_if(shutting_down_, [&](const auto& entry) {
    const auto& [who, shutdown] = entry;
    return clock::now() - shutdown.since > shutdown_time || boot_of(who) != shutdown.boot;
  });
  auto members = duty_facts_of(records, standing);
  for (auto& member : members) {
    // Only the previous leader knows who has shut down in its last moments.
    const bool has_answered_in_term = with_.cluster->heard_from(member.id) >= term().since;
    member.answers =
        member.id == standing.self || (has_answered_in_term && has_just_answered(*with_.cluster, member.id));
    member.online = member.online && !shutting_down_.contains(member.id);
  }
  return members;
}

void leader_duties::assign_votes(const snapshot& records, const cluster_view::standing& standing) {
  if (is_changing_votes_) return;
  const auto members = observed_members(records, standing);
  const auto max_voters = static_cast<size_t>(server_number(records, "cluster.max_voters"));
  const auto change = next_duty(members, standing.self, max_voters);
  const bool is_new_leader = clock::now() - term().since < member_answer_time;
  const auto is_unheard = [](const duty_facts& member) { return member.online && !member.answers; };
  const bool awaits_answers = is_new_leader && std::ranges::any_of(members, is_unheard);
  answer_handovers(standing, !change && !awaits_answers);
  if (!change) return review_handovers_soon();

  const bool may_have_events =
      change->what == change_duty::kind::remove && (is_new_leader || has_just_answered(*with_.cluster, change->who));
  if (may_have_events && term().drained.insert(change->who).second)
    fibers_.run([this, leaving = change->who] { drain_events(leaving); });
  else
    fibers_.run([this, change] { change_vote(*change); });
}

void leader_duties::drain_events(member_id leaving) {
  is_changing_votes_ = true;
  await_last_events(fibers_.self, with_, leaving);
  is_changing_votes_ = false;
  fibers_.start(review_);
}

void leader_duties::change_vote(const change_duty& change) {
  is_changing_votes_ = true;
  static_cast<void>(await_reply<void>(fibers_.self, with_.find(role::store), change));
  is_changing_votes_ = false;
  review_handovers_soon();
}

void leader_duties::answer_handovers(const cluster_view::standing& standing, bool is_settled) {
  for (const auto& [who, promise] : handovers_) {
    const bool votes = standing.votes.contains(who) && standing.votes.at(who);
    if (!standing.leads())
      promise.deliver(not_leader());
    else if (is_settled || !votes)
      promise.deliver();
  }
  std::erase_if(handovers_, [](const auto& handover) { return !handover.second.pending(); });
}

void leader_duties::review_handovers_soon() {
  if (handovers_.empty() || std::exchange(is_review_scheduled_, true)) return;
  fibers_.start_after(handover_pause, [this] {
    is_review_scheduled_ = false;
    review_();
  });
}

} // namespace troupe
