#include "actors/store/store.hpp"

#include "actors/archives/labels.hpp"
#include "actors/cluster/follower.hpp"
#include "actors/cluster/lease.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/news.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/events/watched_records.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/ovn/ovn.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/record_changes.hpp"
#include "actors/store/change_history.hpp"
#include "actors/store/deletion_events.hpp"
#include "actors/store/id_upkeep.hpp"
#include "actors/store/member_store.hpp"
#include "actors/store/pending_arrivals.hpp"
#include "actors/store/permission_upkeep.hpp"
#include "actors/store/references.hpp"
#include "actors/store/warning_writer.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/test_points.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct pending {
  std::shared_ptr<const batch> what;
  std::function<void(const outcome<void>&)> then;
};

struct flush {};        // INTERNAL: after everything that was in the mailbox when the first batch arrived
struct wake_replica {}; // INTERNAL
struct tell_labels {};  // INTERNAL
struct trim {           // INTERNAL
  bool by_clock = false;
};

constexpr uint64_t trim_step_events = 1; // at least; then those who wait for a commit get their turn
constexpr std::chrono::hours trim_period{1};
constexpr std::chrono::seconds labels_wait{1}; // for more changes of the same things

struct retention {
  int64_t days = 0;
  uint64_t count = 0;
  uint64_t slack() const { return std::clamp<uint64_t>(count / 64, 16, 4096); } // removed together, not one by one
};

struct store_state {
  services& with;
  std::vector<pending> waiting;
  retention keep;
  bool trimming = false;
  records_changed on_labels = {}; // that the labels in the pools do not say yet
  bool flushing = false, configured = false;
  records_changed for_ovn = {};
  watched_changed for_watches = {};

  // In a cluster.
  std::unique_ptr<member_store> member = {};
  std::map<role, records_changed> untold = {};
  std::set<cluster_view::clock::time_point> alarms = {};
  uint64_t on_disk = 0; // the last event there, until the NEWS actor is told
  uint64_t proposals = 0;
  bool migrates_ids = false;
  std::set<uint64_t> unanswered = {};
  std::multimap<uint64_t, sure_promise> settling = {}; // by the last proposal before them
};

retention read_retention(const services& with) {
  auto records = with.db.read();
  return {server_number(records, "events.retention.days"),
          static_cast<uint64_t>(server_number(records, "events.retention.count"))};
}

void begin_trim(caf::event_based_actor* self, store_state& state) {
  if (!std::exchange(state.trimming, true)) send(self, self, trim{});
}

void trim_events(caf::event_based_actor* self, store_state& state) {
  state.trimming = false;
  auto before = now_ns() - state.keep.days * day_ns;
  auto more = state.with.db.trim_events(before, state.keep.count, trim_step_events);
  if (!more) return log().warn("Old events could not be removed: {}", more.error().message);
  if (*more) begin_trim(self, state);
}

// Subscriptions go with their project, so its deletion is reported without a watch, too.
void note_for_watches(store_state& state, const std::vector<write>& writes) {
  for (const auto& one : writes)
    if (*state.with.watches > 0 || (one.where == table::projects && !one.value))
      note_watched(state.for_watches.which, one);
}

/// Batches that share a record of the log do not see each other. So those that name things are not among those that
/// take things away, and what becomes of a right on what goes is worked out alone.
class ordered_commit {
public:
  explicit ordered_commit(store_state& state) : state_{state}, db_{state.with.db} {}

  std::vector<outcome<committed>> run(const std::vector<pending>& waiting) {
    for (auto& one : waiting) add(*one.what);
    flush();
    return std::move(results_);
  }

private:
  void add(const batch& what) {
    auto ties = ties_of(what);
    if ((ties.names && ties_.takes) || (ties.takes && ties_.names)) flush();
    if (!ties.names && !ties.takes) return join(what);
    auto judged = judge(what);
    if (!judged && !together_.empty()) { // it may mean what is on its way
      flush();
      judged = judge(what);
    }
    if (!judged) return void(results_.emplace_back(tl::unexpected{judged.error()}));
    if (!*judged) return join(what, ties);
    flush();
    join(with_upkeep(db_.read(), what));
    flush();
  }

  /// Whether it needs the upkeep of rights. A damaged record must not end the store for everybody.
  outcome<bool> judge(const batch& what) const try {
    auto records = db_.read();
    if (auto good = check_references(records, what); !good) return tl::unexpected{good.error()};
    return needs_upkeep(records, what);
  } catch (const std::exception& e) {
    return fail(fault::corrupt, std::string{"Cannot read the references to the changed resources: "} + e.what());
  }

  void join(batch what, reference_ties ties = {}) {
    if (std::ranges::any_of(what.writes, [&](auto& one) {
          return resource_table_of(one.where) && written_.contains({one.where, one.key});
        }))
      flush(); // each of them counts a version
    for (auto& one : what.writes)
      if (resource_table_of(one.where)) written_.emplace(one.where, one.key);
    keep_ids(db_.read(), what);
    ties_.names |= ties.names;
    ties_.takes |= ties.takes;
    together_.push_back(std::move(what));
    whose_.push_back(results_.size());
    results_.emplace_back(committed{});
  }

  void flush() {
    if (together_.empty()) return;
    auto done = db_.commit(together_);
    for (const auto& one : together_) note_for_watches(state_, one.writes);
    for (size_t i = 0; i < done.size(); ++i) results_[whose_[i]] = std::move(done[i]);
    together_.clear();
    whose_.clear();
    written_.clear();
    ties_ = {};
  }

  store_state& state_;
  store& db_;
  std::vector<batch> together_;
  std::vector<size_t> whose_; // where their results go
  reference_ties ties_;
  std::set<record_key> written_; // the resources of `together_`
  std::vector<outcome<committed>> results_;
};

void note_for_cluster(store_state& state, const write& one, bool elsewhere) {
  if (is_reported(one.where)) state.untold[role::news].which.emplace(one.where, one.key);
  if (is_followed(one, elsewhere)) state.untold[role::follower].which.emplace(one.where, one.key);
  bool is_own_lease = one.where == table::leases && one.key == location_of_member(state.with.cluster->now().self);
  if (is_of_lease(one.where) || (elsewhere && is_own_lease))
    state.untold[role::lease].which.emplace(one.where, one.key);
  if (elsewhere && one.where == table::counters && one.key.starts_with(shared_subscription_prefix))
    state.untold[role::events].which.emplace(one.where, one.key);
  if (one.where == table::cloud || (one.where == table::leases && !is_own_lease))
    state.untold[role::cloud].which.emplace(one.where, one.key);
  if (is_of_membership(one.where)) state.untold[role::members].which.emplace(one.where, one.key);
}

void note_writes(caf::event_based_actor* self, store_state& state, const std::vector<write>& writes, bool elsewhere) {
  auto& noted = state.on_labels.which;
  bool first = noted.empty();
  for (auto& each : writes) {
    if (is_on_labels(each.where)) noted.emplace(each.where, each.key);
    if (concerns_ovn(each.where)) state.for_ovn.which.emplace(each.where, each.key);
    if (is_job_table(each.where) || each.where == table::cluster_facts)
      send(self, state.with.find(role::backups), records_changed{});
    if (each.where == table::trash) send(self, state.with.find(role::trash), records_changed{});
    state.configured |= each.where == table::config;
    if (each.where == table::config && each.key.starts_with("acme."))
      send(self, state.with.find(role::acme), records_changed{});
    if (each.where == table::config && each.key.starts_with("metrics.history."))
      send(self, state.with.find(role::usage), records_changed{});
    if (state.member) note_for_cluster(state, each, elsewhere);
  }
  if (first && !noted.empty()) send_later(self, labels_wait, tell_labels{});
  state.with.ready->commits.note_change();
}

void notify_of_writes(caf::event_based_actor* self, store_state& state) {
  if (!state.for_watches.which.empty()) send(self, state.with.find(role::events), std::exchange(state.for_watches, {}));
  auto changed = std::exchange(state.for_ovn, {});
  if (changed.which.contains({table::ovn, ovn_owner_key}) ||
      (!changed.which.empty() && !ovn_owner(state.with.db.read()).empty()))
    send(self, state.with.find(role::ovn), std::move(changed));
}

// ---- in a cluster

void name_origin(store_state& state) {
  auto records = state.with.db.read();
  state.with.db.set_origin(own_member(records), own_name(records, state.with.server_name));
}

void tell_standing(caf::event_based_actor* self, store_state& state) {
  for (auto who : {role::members, role::news, role::follower, role::lease, role::moves, role::events, role::sinks,
                   role::ovn, role::cloud, role::acme, role::backups, role::trash})
    send(self, state.with.find(who), standing_changed{});
  state.with.ready->note_change();
  if (auto network = state.with.cluster->network()) network->members_changed();
}

// A part that fails is planned again in the next round.
void migrate_ids_as_leader(store_state& state) {
  auto part = state.migrates_ids ? std::nullopt : next_id_migration(state.with.db.read());
  if (!part) return;
  state.migrates_ids = true;
  state.member->change(std::move(*part), [&state](const outcome<committed>&) { state.migrates_ids = false; });
}

void settle_member(caf::event_based_actor* self, store_state& state) {
  auto before = state.with.cluster->now();
  if (before.leads() && before.current) migrate_ids_as_leader(state);
  auto rest = state.member->settle();
  auto after = state.with.cluster->now();
  bool other_members = state.untold.contains(role::members);
  if (other_members) name_origin(state);
  if (other_members || before != after) tell_standing(self, state);
  if (after.current && !before.current) send(self, state.with.find(role::operations), journal_complete{});
  for (auto& [who, what] : std::exchange(state.untold, {})) send(self, state.with.find(who), std::move(what));
  notify_of_writes(self, state);
  // After the changed records: what the events tell of is reported before they leave.
  if (auto seq = std::exchange(state.on_disk, 0)) send(self, state.with.find(role::news), events_on_disk{seq});
  auto alarm = cluster_view::clock::now() + rest;
  if (!state.alarms.empty() && *state.alarms.begin() <= alarm + std::chrono::milliseconds{1}) return;
  state.alarms.insert(alarm);
  send_later(self, rest, wake_replica{});
}

void begin_membership(caf::event_based_actor* self, store_state& state, bool restarted) {
  auto tell = [self, &state](const committed& done) {
    state.on_disk = done.events.back().read([](auto event) { return event.getSeq(); });
    send(self, state.with.find(role::events), std::make_shared<const committed>(done));
  };
  auto wrote = [self, &state](const std::vector<write>& writes) { note_writes(self, state, writes, true); };
  name_origin(state);
  auto made =
      member_store::make(state.with, {tell, wrote, std::bind_front(note_for_watches, std::ref(state))}, restarted);
  if (!made) throw std::runtime_error{made.error().message};
  state.member = std::move(*made);
  settle_member(self, state);
}

void commit_as_member(caf::event_based_actor* self, store_state& state) {
  for (auto& one : std::exchange(state.waiting, {})) {
    state.unanswered.insert(++state.proposals);
    state.member->change(*one.what, [self, &state, one, number = state.proposals](const outcome<committed>& done) {
      state.unanswered.erase(number);
      if (done) note_writes(self, state, one.what->writes, false);
      one.then(done.map([](auto&&) {}));
    });
  }
  settle_member(self, state);
}

batch with_undecided_arrivals(snapshot records, const end_membership& request) {
  auto arrivals = undecided_arrivals(records);
  records.add(arrivals);
  auto rest = request.rest(records);
  rest.writes.insert(rest.writes.begin(), arrivals.begin(), arrivals.end());
  return rest;
}

// A membership cannot go on once it has been ended, so a full disk must refuse before that.
outcome<void> check_disk_takes_commits(store& db) {
  auto same = unchanged(db.read(), table::meta, std::string{own_member_key});
  batch rewrite{{}, {{same.where, same.key, same.value}}};
  return std::move(db.commit({&rewrite, 1}).front()).map([](auto&&) {});
}

outcome<void> leave_cluster(caf::event_based_actor* self, store_state& state, const end_membership& request) {
  if (!state.member) return {};
  TRY(check_disk_takes_commits(state.with.db));
  auto held = state.member->end();
  auto rest = with_undecided_arrivals(state.with.db.read(), request);
  keep_ids(state.with.db.read(), rest);
  state.with.db.set_origin(0, {});
  auto done = std::move(state.with.db.commit({&rest, 1}).front());
  if (!done) throw std::runtime_error{done.error().message}; // the next store finds out again that it was removed
  state.migrates_ids = false;
  if (auto migrated = migrate_ids(state.with.db); !migrated)
    log().warn("Resources have no IDs yet: {}", migrated.error().message);
  note_writes(self, state, rest.writes, true);
  state.for_watches.which = all_watched();
  auto ended = std::move(state.member); // the answers below refer to it
  state.unanswered.clear();
  state.with.cluster->set({});
  send(self, state.with.find(role::events), std::make_shared<const committed>(std::move(*done)));
  for (auto& [who, what] : std::exchange(state.untold, {})) send(self, state.with.find(who), std::move(what));
  notify_of_writes(self, state);
  tell_standing(self, state);
  for (auto& one : held)
    one.then(replication::needs_cluster(one.what) ? tl::unexpected{no_majority()}
                                                  : std::move(state.with.db.commit({&one.what, 1}).front()));
  send(self, state.with.find(role::operations), journal_complete{});
  return {};
}

// ---- alone

bool enters_cluster(const batch& what) {
  return std::any_of(what.writes.begin(), what.writes.end(),
                     [](auto& w) { return w.where == table::meta && w.key == own_member_key; });
}

void commit_alone(caf::event_based_actor* self, store_state& state) {
  auto waiting = std::exchange(state.waiting, {});
  auto results = ordered_commit{state}.run(waiting);
  auto events = state.with.find(role::events);
  bool entered = false;
  for (size_t i = 0; i < waiting.size(); ++i) {
    if (!results[i]) {
      waiting[i].then(tl::unexpected{results[i].error()});
      continue;
    }
    entered |= enters_cluster(*waiting[i].what);
    note_writes(self, state, waiting[i].what->writes, false);
    auto done = std::make_shared<const committed>(std::move(*results[i]));
    if (!done->events.empty()) send(self, events, done);
    waiting[i].then({});
  }
  notify_of_writes(self, state);
  if (entered) begin_membership(self, state, false);
}

// ---- both

void answer_settled(store_state& state) {
  auto end = state.unanswered.empty() ? state.settling.end() : state.settling.lower_bound(*state.unanswered.begin());
  for (auto at = state.settling.begin(); at != end; at = state.settling.erase(at)) at->second.deliver();
}

void commit_all(caf::event_based_actor* self, store_state& state) {
  state.member ? commit_as_member(self, state) : commit_alone(self, state);
  answer_settled(state);
  auto& db = state.with.db;
  bool configured = std::exchange(state.configured, false);
  if (configured) state.keep = read_retention(state.with);
  if (configured || db.last_seq() + 1 - db.first_seq() > state.keep.count + state.keep.slack()) begin_trim(self, state);
}

void flush_soon(caf::event_based_actor* self, store_state& state) {
  if (!std::exchange(state.flushing, true)) send(self, self, flush{});
}

void enqueue(caf::event_based_actor* self, store_state& state, batch what,
             std::function<void(const outcome<void>&)> then) {
  flush_soon(self, state);
  state.waiting.push_back({std::make_shared<const batch>(std::move(what)), std::move(then)});
}

answers<void> answer_of(const outcome<void>& done) { return done ? answers<void>{} : done.error(); }

template <class Request>
answers<void> perform_as_member(caf::event_based_actor* self, store_state& state, const Request& request) {
  flush_soon(self, state);
  return answer_of(state.member ? state.member->perform(request) : check_clustered(state.with.db.read()));
}

} // namespace

caf::behavior store_actor(caf::event_based_actor* self, services& with) {
  auto state = std::make_shared<store_state>(store_state{with, {}, read_retention(with)});
  if (bool is_member = is_clustered(with.db.read()); is_member) begin_membership(self, *state, true);
  send(self, self, trim{true});
  auto warnings = std::make_shared<warning_writer>(
      with.db, [self, state](batch what, auto then) { enqueue(self, *state, std::move(what), std::move(then)); });
  return handlers{
      [self, state](const propose& request) -> reply_promise<void> {
        auto promise = promise_of(self);
        auto change = decode(*request);
        add_change_history(state->with.db, change);
        add_deletion_events(state->with.db, change);
        enqueue(self, *state, std::move(change), [promise](const outcome<void>& done) { answer(promise, done); });
        return promise;
      },
      [state](const validate_change& request) {
        auto records = state->with.db.read();
        return answer_of(state->member ? validate_in_cluster(records, *request.what)
                                       : check_references(records, *request.what));
      },
      [warnings](const warning_update& update) { warnings->add(update); },
      [self, state](flush) {
        jitter(4, std::chrono::milliseconds{30});
        state->flushing = false;
        commit_all(self, *state);
      },
      [self, state](const from_member& what) {
        if (!state->member) return;
        state->member->receive(what);
        flush_soon(self, *state);
      },
      [self, state](wake_replica) {
        state->alarms.erase(state->alarms.begin());
        flush_soon(self, *state);
      },
      [self, state](settle_store) -> sure_promise {
        auto promise = promise_of(self);
        state->settling.emplace(state->proposals + state->waiting.size(), promise);
        commit_all(self, *state);
        return promise;
      },
      [self, state](const change_duty& request) { return perform_as_member(self, *state, request); },
      [self, state](const lead_alone& request) { return perform_as_member(self, *state, request); },
      [self, state](const end_membership& request) { return answer_of(leave_cluster(self, *state, request)); },
      [self, state](tell_labels) { send(self, state->with.find(role::archives), std::exchange(state->on_labels, {})); },
      [self, state](trim which) {
        trim_events(self, *state);
        if (which.by_clock) send_later(self, trim_period, trim{true});
      },
  };
}

} // namespace troupe
