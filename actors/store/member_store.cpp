#include "actors/store/member_store.hpp"

#include "actors/cluster/backup_file.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/record_changes.hpp"
#include "actors/store/id_upkeep.hpp"
#include "actors/store/member_references.hpp"
#include "actors/store/pending_arrivals.hpp"
#include "actors/store/permission_upkeep.hpp"
#include "actors/store/placement_upkeep.hpp"
#include "actors/store/references.hpp"
#include "backends/host/replace_file.hpp"
#include "messages/try.hpp"

#include <fcntl.h>
#include <random>

namespace troupe {
namespace {

using std::chrono::milliseconds;

constexpr replication::engine::timing cluster_pace{.election_ms = 700, .heartbeat_ms = 100};
constexpr milliseconds leader_silence{2 * cluster_pace.election_ms}; // then it counts as gone
constexpr milliseconds longest_rest{500}, overdue_rest{50};
constexpr milliseconds greeting_time{2000}; // see awaits_other_members
constexpr milliseconds clock_period{3000};

int64_t wall_ms() { return now_ns() / 1'000'000; }

outcome<void> write_synced(const std::string& path, const std::string& content) {
  TRY(replace_file(path, content));
  unique_fd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!file || ::fsync(file.get()) != 0) return fail_errno(errno, "Cannot sync " + path);
  return sync_folder_of(path);
}

bool takes_access_away(const write& one) {
  constexpr table tables[] = {table::certificates, table::identities, table::auth_groups,
                              table::identity_provider_groups, table::config};
  return std::ranges::find(tables, one.where) != std::end(tables);
}

// The member that has made the change may die before it has passed its events on.
void add_access_events(std::vector<message<schema::Event>>& into, const replication::decision& change) {
  if (std::ranges::none_of(change.writes, takes_access_away)) return;
  for (auto& events : {replication::decode_own(change.own).events, change.events})
    into.insert(into.end(), events.begin(), events.end());
}

uint64_t steady_ms() {
  return static_cast<uint64_t>(std::chrono::floor<milliseconds>(cluster_view::clock::now().time_since_epoch()).count());
}

bool concerns_others(const batch& what) {
  auto ties = ties_of(what);
  return ties.names || ties.takes || writes_resources(what);
}

// A damaged record must not end the leader's work for everybody.
outcome<batch> complete_change(const snapshot& records, const batch& what) try {
  auto good = check_references(records, what).and_then([&] { return check_locations(records, what); });
  if (!good) return tl::unexpected{good.error()};
  auto out = needs_upkeep(records, what) ? with_upkeep(records, what) : what;
  count_instances(out, records);
  TRY(keep_placement(out, records));
  keep_ids(records, out);
  return out;
} catch (const std::exception& e) {
  return fail(fault::corrupt, std::string{"Cannot read the references to the changed resources: "} + e.what());
}

} // namespace

outcome<void> validate_in_cluster(const snapshot& records, const batch& what) {
  TRY(check_known_to_all(records, what));
  return complete_change(records, what).map([](auto&&) {});
}

outcome<std::unique_ptr<member_store>> member_store::make(services& with, ways_out out, bool restarted) {
  auto made = std::make_unique<member_store>(with, own_member(with.db.read()), out);
  if (restarted)
    with.db.read().scan(table::journal, "", [&](std::string_view id, std::string_view) {
      made->old_work_.emplace(id);
      return true;
    });
  if (restarted) made->old_arrivals_ = arrival_notes(with.db.read());
  auto send = [&cluster = *with.cluster](uint64_t to, const message<schema::MemberMessage>& what) {
    if (auto network = cluster.network())
      network->send(static_cast<member_id>(to), link_channel::replication, std::string{what.bytes()});
  };
  replication::replica_options options{.self = made->self_,
                                       .seed = std::random_device{}(),
                                       .pace = cluster_pace,
                                       .rules = {concerns_others, complete_change},
                                       .wall_clock = wall_ms};
  auto replica = replication::replica::make(
      with.db, options,
      {send, std::move(out.tell), std::move(out.wrote),
       [store = made.get()](const replication::decision& change) { add_access_events(store->access_events_, change); },
       [store = made.get()](replication::resync_reason why) { store->save_tables(why); }, std::move(out.stored)});
  if (!replica) return tl::unexpected{replica.error()};
  made->replica_ = std::move(*replica);
  return made;
}

void member_store::change(batch what, answer then) {
  if (auto known = check_known_to_all(with_.db.read(), what); !known) return then(tl::unexpected{known.error()});
  if (replica_->applied() > 0) propose_ids(with_.db.read(), what); // else the tables are from before its joining
  // The leader collects a leaving member's events once, so those of a later change would be lost.
  if (replication::needs_cluster(what) && std::ranges::count(what.writes, table::operations, &write::where) > 0) {
    auto& stays = what.conditions.emplace_back(not_leaving(location_of_member(self_)));
    if (with_.db.read().get(stays.where, stays.key))
      return then(fail(fault::unavailable, "This member is leaving the cluster; use another one"));
  }
  if (auto note = note_arrival(what)) {
    held_.push_back({*note, [](const outcome<committed>&) {}, cluster_view::clock::now()});
    then = [this, drop = drop_note(*note), then = std::move(then)](outcome<committed> done) {
      if (!done) held_.push_back({drop, [](const outcome<committed>&) {}, cluster_view::clock::now()});
      then(std::move(done));
    };
  }
  held_.push_back({std::move(what), std::move(then), cluster_view::clock::now()});
}

void member_store::note_clock(member_id of, int64_t its_time) {
  if (its_time == 0) return;
  auto& samples = clocks_[of];
  samples.largest = std::max(samples.largest, its_time - wall_ms());
  if (cluster_view::clock::now() - samples.since >= clock_period) samples = {samples.largest};
}

// Changes that only this member has are about to go. `troupe cluster restore` can read the file.
void member_store::save_tables(replication::resync_reason why) {
  log().warn("This member cannot catch up by the cluster's log, and takes the leader's whole database");
  if (why != replication::resync_reason::DIFFERS) return;
  auto path = with_.dir.database + "/replaced-" + std::to_string(now_seconds()) + ".backup";
  if (auto saved = write_synced(path, encode_cluster_backup(with_.db.read())); !saved)
    throw replication::engine_stopped{saved.error().message};
  saved_tables_ = std::move(path);
}

// Once, when the member knows what has become of its earlier commits. The journal of an old copy has operations that
// have ended since, and an undo would destroy what they have created.
void member_store::tidy_old_work() {
  is_tidied_ = true;
  batch change;
  for (auto& key : old_arrivals_) change.writes.push_back(erase(table::meta, key));
  if (replica_->was_outdated()) {
    auto records = with_.db.read();
    error unknown{fault::cancelled, "The database was restored from a copy; the result of the operation is unknown"};
    for (auto& id : old_work_)
      if (auto record = load<schema::Operation>(records, table::operations, id);
          record && records.get(table::journal, id) == journal_running && !steps_of(*record, false).empty())
        add_writes(change, in_state(*record, schema::Operation::State::FAILED, &unknown), {});
    change.events.push_back(member_event({}, own_name(records, {}), "cluster-member-resynchronized"));
    raise_warning(with_, warnings::resynchronized, "", member_url(own_name(records, {})),
                  "The member was started from an old copy of its database, and has taken the cluster's. Its "
                  "operations and events from after the copy may be missing");
  }
  if (!change.writes.empty() || !change.events.empty())
    replica_->change(std::move(change), [](const outcome<committed>&) {});
}

void member_store::receive(const from_member& what) {
  auto said = message<schema::MemberMessage>::from_bytes(what.bytes);
  replica_->receive(steady_ms(), what.sender, said);
  note_clock(what.sender, said.read([](auto m) { return m.getTime(); }));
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

// The only voter elects itself, also if the others have gone on without it. They get a moment to say so.
bool member_store::awaits_other_members() const {
  if (cluster_view::clock::now() - started_ >= greeting_time || !replica_->peers().empty()) return false;
  return replica_->members().size() > 1;
}

// A member without a vote keeps the last leader's name for ever.
member_id member_store::leader() const {
  auto named = static_cast<member_id>(replica_->leader());
  if (named == self_ && awaits_other_members()) return 0;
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
  bool has_leader = leader() != 0, released = !is_tidied_ && replica_->is_current();
  if (released) tidy_old_work();
  for (auto& one : std::exchange(held_, {})) {
    bool lacks_leader = !has_leader && replication::needs_cluster(one.what);
    if (lacks_leader && cluster_view::clock::now() - one.since >= leader_patience) {
      one.then(tl::unexpected{with_.cluster->why_no_quorum()});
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
  if (auto path = std::exchange(saved_tables_, {}); !path.empty())
    raise_warning(with_, warnings::resynchronized, "", member_url(own_name(with_.db.read(), {})),
                  "The member's database differed from that of the other members. Its previous contents are in " +
                      path);
  for (auto& event : std::exchange(access_events_, {})) with_.cluster->tell_of_access(event);
  with_.cluster->set_disk_trouble(replica_->is_running() ? "" : trouble_);
  std::map<member_id, cluster_view::progress> progress;
  for (auto& [id, peer] : replica_->peers())
    if (auto member = static_cast<member_id>(id); peer.boot != 0)
      progress[member] = {peer.applied, clocks_.contains(member) ? clocks_[member].skew_ms : 0, peer.differing,
                          peer.boot};
  progress[self_] = {replica_->applied()};
  with_.cluster->set_progress(std::move(progress));
  cluster_view::standing next{self_, leader(), replica_->is_current()};
  for (auto& one : replica_->members()) next.votes.emplace(one.id, one.as == replication::duty::voter);
  with_.cluster->set(std::move(next));
  with_.cluster->reach(cluster_view::log_line, replica_->applied());
}

} // namespace troupe
