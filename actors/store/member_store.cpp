#include "actors/store/member_store.hpp"

#include "actors/records/cluster_features.hpp"
#include "actors/store/member_references.hpp"
#include "actors/store/permission_upkeep.hpp"
#include "actors/store/references.hpp"

#include <random>

namespace troupe {
namespace {

using std::chrono::milliseconds;

constexpr replication::engine::timing cluster_pace{.election_ms = 700, .heartbeat_ms = 100};
constexpr milliseconds leader_silence{2 * cluster_pace.election_ms}; // then it counts as gone
constexpr milliseconds longest_rest{500}, overdue_rest{50};

uint64_t steady_ms() {
  return static_cast<uint64_t>(std::chrono::floor<milliseconds>(cluster_view::clock::now().time_since_epoch()).count());
}

bool concerns_others(const batch& what) {
  auto ties = ties_of(what);
  return ties.names || ties.takes;
}

// A damaged record must not end the leader's work for everybody.
outcome<batch> complete_change(const snapshot& records, const batch& what) try {
  auto good = check_references(records, what).and_then([&] { return check_locations(records, what); });
  if (!good) return tl::unexpected{good.error()};
  auto out = needs_upkeep(records, what) ? with_upkeep(records, what) : what;
  count_instances(out, records);
  return out;
} catch (const std::exception& e) {
  return fail(fault::corrupt, std::string{"Cannot read the references to the changed resources: "} + e.what());
}

} // namespace

outcome<std::unique_ptr<member_store>> member_store::make(services& with, ways_out out, bool restarted) {
  auto made = std::make_unique<member_store>(with, own_member(with.db.read()), out);
  if (restarted)
    with.db.read().scan(table::journal, "", [&](std::string_view id, std::string_view) {
      made->old_work_.emplace(id);
      return true;
    });
  auto send = [&cluster = *with.cluster](uint64_t to, const message<schema::MemberMessage>& what) {
    if (auto network = cluster.network())
      network->send(static_cast<member_id>(to), link_channel::replication, std::string{what.bytes()});
  };
  replication::replica_options options{.self = made->self_,
                                       .seed = std::random_device{}(),
                                       .pace = cluster_pace,
                                       .rules = {concerns_others, complete_change}};
  auto replica = replication::replica::make(with.db, options, {send, std::move(out.tell), std::move(out.wrote)});
  if (!replica) return tl::unexpected{replica.error()};
  made->replica_ = std::move(*replica);
  return made;
}

void member_store::change(batch what, answer then) {
  if (auto known = check_known_to_all(with_.db.read(), what); !known) return then(tl::unexpected{known.error()});
  held_.push_back({std::move(what), std::move(then), cluster_view::clock::now()});
}

void member_store::receive(const from_member& what) {
  replica_->receive(steady_ms(), what.sender, message<schema::MemberMessage>::from_bytes(what.bytes));
}

outcome<void> member_store::perform(const change_duty& what) {
  using kind = change_duty::kind;
  if (what.what == kind::lead) return replica_->hand_over(steady_ms(), what.who);
  if (what.what == kind::remove) return replica_->remove_member(steady_ms(), what.who);
  auto as = what.what == kind::vote ? replication::duty::voter : replication::duty::standby;
  return replica_->set_member(steady_ms(), {what.who, as});
}

outcome<void> member_store::perform(const lead_alone& what) {
  if (leader() != 0) return fail(fault::wrong_state, "The cluster has a leader: there is nothing to recover");
  return replica_->lead_alone(steady_ms(), what.also);
}

std::deque<member_store::held_change> member_store::end() {
  replica_.reset();
  auto last = replication::replica::make(with_.db, {.self = self_}, {[](uint64_t, auto&&) {}, out_.tell, out_.wrote});
  if (last) (*last)->settle(steady_ms());
  if (last && (*last)->lead_alone(steady_ms(), {})) (*last)->settle(steady_ms());
  return std::move(held_);
}

// A member without a vote keeps the last leader's name for ever.
member_id member_store::leader() const {
  auto named = static_cast<member_id>(replica_->leader());
  if (named == self_ || named == 0) return named;
  return cluster_view::clock::now() - with_.cluster->heard_from(named) < leader_silence ? named : 0;
}

// The commit of such an operation may be in the cluster's log, and then it must not be undone.
bool member_store::takes_up_old_work(const batch& what) const {
  return std::any_of(what.conditions.begin(), what.conditions.end(),
                     [&](auto& one) { return one.where == table::journal && old_work_.contains(one.key); });
}

/// True: the replica has got some.
bool member_store::release_held() {
  bool has_leader = leader() != 0, released = false;
  for (auto& one : std::exchange(held_, {})) {
    bool lacks_leader = !has_leader && replication::needs_cluster(one.what);
    if (lacks_leader && cluster_view::clock::now() - one.since >= leader_patience) {
      one.then(tl::unexpected{no_majority()});
    } else if (lacks_leader || (!replica_->is_current() && takes_up_old_work(one.what))) {
      held_.push_back(std::move(one));
    } else {
      replica_->change(std::move(one.what), std::move(one.then));
      released = true;
    }
  }
  return released;
}

milliseconds member_store::settle() {
  release_held();
  do replica_->settle(steady_ms());
  while (release_held());
  publish();
  auto now = steady_ms(), deadline = replica_->deadline();
  if (deadline + 1 < now) return overdue_rest;
  return std::min(longest_rest, milliseconds{std::max(deadline, now + 1) - now});
}

void member_store::publish() {
  if (trouble_ != replica_->trouble()) log().error("Replication restarts: {}", trouble_ = replica_->trouble());
  cluster_view::standing next{self_, leader(), replica_->is_current()};
  for (auto& one : replica_->members()) next.votes.emplace(one.id, one.as == replication::duty::voter);
  with_.cluster->set(std::move(next));
  with_.cluster->reach(cluster_view::log_line, replica_->applied());
}

} // namespace troupe
