#include "actors/cluster/members.hpp"

#include "actors/cluster/healing.hpp"
#include "actors/cluster/health.hpp"
#include "actors/cluster/invitations.hpp"
#include "actors/cluster/last_events.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/member_requests.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/cpu_model.hpp"
#include "backends/instance/vm_accelerators.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"
#include "runtime/base/uuid.hpp"

#include <nlohmann/json.hpp>

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct members_tick {}; // INTERNAL

constexpr std::chrono::milliseconds members_period{500}, answer_time{1000};
constexpr std::chrono::milliseconds handover_pause{20}; // the store does not tell when a change of voters is agreed on
constexpr std::chrono::seconds departure_patience{30}, handover_patience{3}, health_period{2};
constexpr std::chrono::seconds shutdown_time{5}; // after which a member that has announced its shutdown counts again
// Its entity distinguishes it from a call that has failed. Members of older releases compare the text.
const error not_leader{fault::unavailable, "This member is not the leader", "/1.0/cluster"};

struct announced_shutdown {
  cluster_view::clock::time_point since;
  uint64_t boot;
};

struct members_data {
  services& with;
  caf::event_based_actor* self;
  std::map<std::string, std::string> tokens = {}; // operation -> the name that it invites
  std::set<std::string> inviting = {};            // operations whose invitation is on its way
  std::multimap<member_id, sure_promise> departures = {};
  std::optional<cluster_view::clock::time_point> leads_since = {};
  std::map<member_id, cluster_view::clock::time_point> watched_since = {}; // when this leader first saw each member
  cluster_view::clock::time_point looked_at = {};
  std::set<member_id> asked = {};   // for peers, without an answer yet
  std::set<member_id> relayed = {}; // leaving members whose last events were waited for
  std::map<member_id, announced_shutdown> shutting_down = {};
  std::multimap<member_id, sure_promise> handovers = {};
  cluster_view::clock::time_point health_checked_at = {};
  lease_watch leases = {};
  size_t next_asked = 0;
  std::optional<std::vector<std::string>> cpu_features = {}; // of this host; empty while QEMU is being asked
  bool ticking = false, writing = false, changing_duty = false, rechecking = false, is_access_stale = false;
};
using members_ptr = std::shared_ptr<members_data>;

void look_after_members(const members_ptr& me);

// ---- as leader

void watch_members(members_data& me, const std::vector<member_facts>& all) {
  for (auto& one : all) me.watched_since.try_emplace(one.id, cluster_view::clock::now());
  if (me.watched_since.size() > all.size())
    std::erase_if(me.watched_since, [&](auto& one) { return !std::ranges::count(all, one.first, &member_facts::id); });
}

// A member could not answer before this leader's election, or before its own admission.
cluster_view::clock::duration silence_of(const members_data& me, member_id who) {
  return cluster_view::clock::now() - std::max(me.with.cluster->heard_from(who), me.watched_since.at(who));
}

bool has_just_answered(const members_data& me, member_id who) {
  return cluster_view::clock::now() - me.with.cluster->heard_from(who) < answer_time;
}

uint64_t boot_of(const members_data& me, member_id who) { return me.with.cluster->progress_of_members()[who].boot; }

void note_health(batch& into, members_data& me, const snapshot& records, const cluster_view::standing& now) {
  std::chrono::seconds threshold{server_number(records, "cluster.offline_threshold")};
  auto all = all_members(records);
  watch_members(me, all);
  for (auto& one : all) {
    if (one.state == member_state::LEAVING && !now.votes.contains(one.id))
      erase_member(into, records, one);
    else if (!one.online && (one.id == now.self || has_just_answered(me, one.id)))
      set_offline_since(into, one, 0);
    else if (auto silence = silence_of(me, one.id); one.online && one.id != now.self && silence > threshold)
      set_offline_since(into, one, now_ns() - std::chrono::nanoseconds{silence}.count());
  }
}

void answer_handovers(members_data& me, const cluster_view::standing& now, bool is_settled) {
  std::erase_if(me.handovers, [&](auto& waiting) {
    if (!now.leads())
      waiting.second.deliver(not_leader);
    else if (is_settled || !now.votes.contains(waiting.first) || !now.votes.at(waiting.first))
      waiting.second.deliver();
    return !waiting.second.pending();
  });
}

void recheck_handovers(const members_ptr& me) {
  if (std::exchange(me->rechecking, true)) return;
  send_later(me->self, handover_pause, resume{[me] {
               me->rechecking = false;
               look_after_members(me);
             }});
}

// A change that is refused is tried again at the next look.
void give_duties(const members_ptr& me, const snapshot& records, const cluster_view::standing& now) {
  if (me->changing_duty) return;
  std::erase_if(me->shutting_down, [&](auto& one) {
    return cluster_view::clock::now() - one.second.since > shutdown_time || boot_of(*me, one.first) != one.second.boot;
  });
  auto all = duty_facts_of(records, now);
  for (auto& one : all) { // only the previous leader knows who has shut down in its last moments
    one.answers = one.id == now.self ||
                  (has_just_answered(*me, one.id) && me->with.cluster->heard_from(one.id) >= *me->leads_since);
    one.online = one.online && !me->shutting_down.contains(one.id);
  }
  auto next = next_duty(all, now.self, static_cast<size_t>(server_number(records, "cluster.max_voters")));
  bool is_new_leader = cluster_view::clock::now() - *me->leads_since < answer_time;
  bool awaits_answers = is_new_leader && std::ranges::any_of(all, [](auto& one) { return one.online && !one.answers; });
  answer_handovers(*me, now, !next && !awaits_answers);
  if (!next && !me->handovers.empty()) recheck_handovers(me);
  if (!next) return;
  me->changing_duty = true;
  auto [who, what] = *next;
  if (what == change_duty::kind::remove && (is_new_leader || has_just_answered(*me, who)) &&
      me->relayed.insert(who).second)
    return await_last_events(me->self, me->with, who, [weak = std::weak_ptr{me}] {
      if (auto alive = weak.lock()) {
        alive->changing_duty = false;
        look_after_members(alive);
      }
    });
  ask<void>(me->self, me->with.find(role::store), *next, [me](const outcome<void>&) {
    me->changing_duty = false;
    if (!me->handovers.empty()) recheck_handovers(me);
  });
}

void heal_lost_members(const members_ptr& me, const snapshot& records) {
  for (auto lost : me->leases.due_for_healing(records, cluster_view::clock::now()))
    ask<operation_record>(me->self, me->with.find(role::moves), heal_member{lost},
                          [](const outcome<operation_record>&) {});
}

sure_promise relieve(const members_ptr& me, member_id who) {
  auto promise = promise_of(me->self);
  me->shutting_down[who] = {cluster_view::clock::now(), boot_of(*me, who)};
  me->handovers.emplace(who, promise);
  look_after_members(me);
  return promise;
}

// A leader first hands over the leadership, and then asks the new leader. One of an older release refuses.
void ask_to_be_relieved(const members_ptr& me, const sure_promise& promise, bool is_first) {
  if (!promise.pending()) return;
  auto leader = me->with.cluster->now().leader;
  auto again = [me, promise] {
    send_later(me->self, handover_pause, resume{[me, promise] { ask_to_be_relieved(me, promise, false); }});
  };
  if (leader == 0) return is_first ? promise.deliver() : again();
  auto answered = [me, promise, again, leader](const outcome<void>& done) {
    auto now = me->with.cluster->now();
    // A new leader announces itself to the others before its own actors learn that it leads.
    bool is_changing = !done && (leader != now.leader || done.error().entity == not_leader.entity ||
                                 has_other_release(me->with.db.read(), leader));
    if (is_changing && done.error().code == fault::unavailable) return again();
    if (promise.pending()) promise.deliver();
  };
  if (leader == me->with.cluster->now().self)
    return ask<void>(me->self, handle_of(me->self), relieve_member{leader}, answered);
  call_member(me->self, me->with, leader,
              member_wide_request(internal_header(), [](request_builder ask) { ask.setHandOverVote(); }),
              [answered](const outcome<member_reply>& got) { answered(got.map([](auto&&) {})); });
}

answers<void> hand_over_vote(const members_ptr& me) {
  if (me->with.cluster->now().votes.size() < 2) return {};
  auto promise = promise_of(me->self);
  send_later(me->self, handover_patience, resume{[promise] {
               if (promise.pending()) promise.deliver();
             }});
  ask_to_be_relieved(me, promise, true);
  return promise;
}

// ---- tokens

void end_token(const members_ptr& me, const std::string& operation, const outcome<void>& how) {
  if (me->tokens.erase(operation) == 0) return;
  send(me->self, me->with.find(role::operations), finish_live{operation, how});
}

void end_used_tokens(const members_ptr& me, const snapshot& records) {
  for (auto& [operation, name] : std::map{me->tokens}) {
    if (me->inviting.contains(operation) || operation_of_invitation(records, name) == operation) continue;
    end_token(me, operation,
              member_named(records, name) ? outcome<void>{}
                                          : fail(fault::cancelled, "The token was replaced by a newer one"));
  }
}

// An invitation must not outlive the operation by which it is listed and revoked.
void drop_ended_invitations(batch& into, const members_data& me, const snapshot& records) {
  for (auto& name : keys_of(records, table::invitations)) {
    auto operation = operation_of_invitation(records, name);
    auto issuer = member_in_id(operation);
    if (operation.empty() && !has_expired(records, name)) continue;
    if (issuer == own_member(records) ? me.tokens.contains(operation) : find_member(records, issuer).has_value())
      continue;
    into.conditions.push_back(unchanged(records, table::invitations, name));
    into.writes.push_back(erase(table::invitations, name));
  }
}

void record_invitation(const members_ptr& me, const invite_member& request, const operation_record& record,
                       int64_t expires_at, const sure_promise& promise) {
  auto id = id_of(record), secret = random_hex(32);
  me->tokens.emplace(id, request.name);
  me->inviting.insert(id);
  auto expire = [me, id] {
    end_token(me, id, fail(fault::timed_out, "The token has expired"));
    look_after_members(me);
  };
  if (expires_at != 0) send_later(me->self, std::chrono::nanoseconds{expires_at - now_ns()}, resume{expire});
  commit(me->self, me->with, invitation_of(request, id, secret, expires_at),
         [me, record, secret, promise](const outcome<void>& done) {
           me->inviting.erase(id_of(record));
           if (done) return promise.deliver(invited_member{record, secret});
           end_token(me, id_of(record), done);
           promise.deliver(done.error());
         });
}

answers<invited_member> invite(const members_ptr& me, const invite_member& request) {
  auto records = me->with.db.read();
  if (auto good = check_new_member_name(records, request.name); !good) return good.error();
  auto expires_at = token_expiry(records);
  auto live = join_token_operation(records, request, expires_at);
  live.owner = handle_of(me->self);
  auto promise = promise_of(me->self);
  ask<operation_record>(me->self, me->with.find(role::operations), live,
                        [me, request, expires_at, promise](const outcome<operation_record>& record) {
                          record ? record_invitation(me, request, *record, expires_at, promise)
                                 : promise.deliver(record.error());
                        });
  return promise;
}

// ---- without a leader

void become_single(const members_ptr& me, const std::function<void()>& then) {
  log().warn("This server is no longer a member of its cluster");
  ask<void>(me->self, me->with.find(role::store), end_membership{leaving_batch}, [me, then](const outcome<void>& done) {
    if (!done) log().error("The server cannot leave its cluster: {}", done.error().message);
    if (done && !keys_of(me->with.db.read(), table::instances).empty())
      raise_warning(me->with, warnings::left_cluster, "", "/1.0",
                    "Its instances are still on this server, but not in the cluster's database");
    then();
  });
}

void take_peers(const members_ptr& me, const message<schema::Peers>& peers, const std::function<void()>& then) {
  if (peers.read([](auto p) { return p.getRemoved(); })) return become_single(me, then);
  auto applied = [](const message<schema::Peers>& of) { return of.read([](auto p) { return p.getApplied(); }); };
  if (applied(peers) <= applied(known_peers(me->with))) return then();
  commit(me->self, me->with, {{}, {put(table::meta, peers_key, peers)}}, [me, then](const outcome<void>&) {
    if (auto network = me->with.cluster->network()) network->members_changed();
    then();
  });
}

// The leader may be a member that has joined since this one heard last; or this one has been removed.
void ask_peer(const members_ptr& me, member_id whom, const std::function<void()>& then) {
  me->asked.insert(whom);
  auto identity = unchanged(me->with.db.read(), table::meta, own_pair_key).value;
  auto target = "/internal/cluster/peers?address=" + percent_encoded(own_address(me->with.db.read()));
  auto answered = [me, whom, then, identity](const outcome<std::string>& json) {
    me->asked.erase(whom);
    auto peers = json.and_then(parse_json_text).and_then(message_from<schema::Peers>);
    bool is_same_membership = me->with.db.read().get(table::meta, own_pair_key) == identity;
    peers&& is_same_membership ? take_peers(me, *peers, then) : then();
  };
  call_member_by_rest(me->with, whom, {"GET", target},
                      [back = handle_of(me->self), answered](outcome<std::string> json) {
                        post(back, resume{[answered, json = std::move(json)] { answered(json); }});
                      });
}

// A leader asks too: the only voter of a cluster leads it also after the others have gone on without it.
void ask_silent_peers(const members_ptr& me, const cluster_view::standing& now) {
  std::vector<member_id> silent;
  known_peers(me->with).read([&](schema::Peers::Reader peers) {
    for (auto one : peers.getMembers())
      if (one.getId() != now.self && !me->asked.contains(one.getId()) &&
          !(now.leads() && has_just_answered(*me, one.getId())))
        silent.push_back(one.getId());
  });
  if (!silent.empty()) ask_peer(me, silent[me->next_asked++ % silent.size()], [] {});
}

// ---- every member

void watch_health(const members_ptr& me, bool has_changed) {
  auto time = cluster_view::clock::now();
  bool is_stale = !check_access_is_fresh(me->with.db.read(), *me->with.cluster);
  if (std::exchange(me->is_access_stale, is_stale) != is_stale && is_stale)
    me->with.cluster->tell_of_access(message<schema::Event>::make([](auto e) { e.setAction("cluster-quorum-lost"); }));
  if (!has_changed && time - me->health_checked_at < health_period) return;
  me->health_checked_at = time;
  sync_health_warnings(me->with);
}

void answer_departures(const members_ptr& me, const snapshot& records) {
  std::erase_if(me->departures, [&](auto& waiting) {
    if (waiting.second.pending() && !find_member(records, waiting.first)) waiting.second.deliver();
    return !waiting.second.pending();
  });
}

// They are read once for each start of the daemon: the CPU, its microcode and QEMU may have changed.
void note_cpu_features(batch& into, const members_ptr& me, const snapshot& records) {
  auto self = find_member(records, own_member(records));
  if (!self || groups_with_cpu_model(records, *self).empty()) return;
  if (!me->cpu_features) {
    me->cpu_features.emplace();
    auto read = [&driver = me->with.machines]() -> outcome<std::vector<std::string>> {
      auto* host = vm_accelerators::of(driver);
      auto all = host ? host->cpu_features() : std::vector<std::string>{};
      return all.empty() ? std::vector<std::string>{no_cpu_features} : all;
    };
    return on_blocking_thread(me->self, me->with, read, [me](const outcome<std::vector<std::string>>& found) {
      me->cpu_features = found ? std::optional{*found} : std::nullopt;
      if (found) look_after_members(me);
    });
  }
  auto& own = *me->cpu_features;
  if (own.empty() || own == self->record.read([](auto m) { return to_vector(m.getCpuFeatures()); })) return;
  change_member(into, *self, [&](schema::MemberSpec::Builder m) {
    fill(m.initCpuFeatures(static_cast<unsigned>(own.size())), own);
  });
}

void write_upkeep(const members_ptr& me, const snapshot& records, const cluster_view::standing& now) {
  if (me->writing) return;
  batch change;
  if (now.leads()) note_health(change, *me, records, now);
  if (now.leads()) me->leases.revoke_expired(change, records, cluster_view::clock::now());
  if (change.writes.empty()) note_own_version(change, records, own_format());
  if (change.writes.empty()) note_own_address(change, records);
  if (change.writes.empty()) note_cpu_features(change, me, records);
  drop_told_addresses(change, records);
  drop_ended_invitations(change, *me, records);
  if (change.writes.empty()) return;
  me->writing = true;
  commit(me->self, me->with, change, [me](const outcome<void>& done) {
    me->writing = false;
    if (done) return look_after_members(me);
    if (!std::exchange(me->ticking, true)) send_later(me->self, members_period, members_tick{});
  });
}

void look_after_members(const members_ptr& me) {
  auto records = me->with.db.read();
  auto now = me->with.cluster->now();
  auto time = cluster_view::clock::now();
  answer_departures(me, records);
  if (!now.leads()) answer_handovers(*me, now, false);
  end_used_tokens(me, records);
  // A leader that has stood still itself has not been listening.
  bool stood_still = time - std::exchange(me->looked_at, time) > members_period + answer_time;
  if (!now.leads() || stood_still) {
    me->leads_since.reset();
    me->watched_since.clear();
    me->relayed.clear();
    me->leases = {};
  }
  if (now.leads() && !me->leads_since) me->leads_since = time;
  if (now.self == 0) return;
  // No event says that this host has got its address.
  bool watches = now.leads() || now.leader == 0 || !open_warnings(records, warnings::address_missing).empty();
  if (watches && !std::exchange(me->ticking, true)) send_later(me->self, members_period, members_tick{});
  if (!now.current || now.leader == 0) return;
  if (now.leads()) give_duties(me, records, now);
  if (now.leads()) heal_lost_members(me, records);
  write_upkeep(me, records, now);
}

sure_promise wait_for_departure(const members_ptr& me, member_id who) {
  auto promise = promise_of(me->self);
  me->departures.emplace(who, promise);
  send_later(me->self, departure_patience, resume{[promise] {
               if (promise.pending())
                 promise.deliver(
                     error{fault::unavailable,
                           "The member will be removed as soon as the other voters have a quorum without it"});
             }});
  look_after_members(me);
  return promise;
}

} // namespace

std::vector<duty_facts> duty_facts_of(const snapshot& records, const cluster_view::standing& now) {
  std::map<member_id, duty_facts> all;
  for (auto [id, votes] : now.votes) all[id] = {.id = id, .stays = false, .follows = true, .votes = votes};
  for (auto& one : all_members(records)) {
    auto& facts = all[one.id];
    facts.id = one.id;
    facts.domain = one.record.read([](auto m) { return text(m.getFailureDomain()); });
    facts.stays = one.state != member_state::LEAVING && !is_shut_out(records, one.fingerprint);
    facts.may_vote = one.state != member_state::JOINING;
    facts.answers = facts.online = one.online;
    facts.is_witness = one.is_witness;
  }
  std::vector<duty_facts> out;
  out.reserve(all.size());
  for (auto& [id, facts] : all) out.push_back(std::move(facts));
  return out;
}

caf::behavior members(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<members_data>(members_data{with, self});
  look_after_members(me);
  return handlers{
      [me](const change_members& request) -> sure_promise {
        auto promise = promise_of(me->self);
        commit_planned(me->self, me->with, request.plan,
                       [promise](const outcome<void>& done) { answer(promise, done); });
        return promise;
      },
      [me](const invite_member& request) { return invite(me, request); },
      [me](const await_departure& request) { return wait_for_departure(me, request.who); },
      [me](const ask_for_peers& request) -> sure_promise {
        auto promise = promise_of(me->self);
        ask_peer(me, request.whom, [promise] { promise.deliver(); });
        return promise;
      },
      [me](dissolve_cluster) -> reply {
        if (all_members(me->with.db.read()).size() != 1)
          return error{fault::wrong_state, "Only a cluster of one member can be dissolved"};
        return hand_over(me->self, me->with.find(role::store), end_membership{dissolving_batch});
      },
      [me](give_up_vote) { return hand_over_vote(me); },
      [me](const relieve_member& request) { return relieve(me, request.who); },
      [me](const operation_ended& over) {
        me->tokens.erase(over.id());
        look_after_members(me);
      },
      [me](const records_changed&) { look_after_members(me); },
      [me](standing_changed) {
        watch_health(me, true);
        look_after_members(me);
      },
      [me](members_tick) {
        me->ticking = false;
        if (auto now = me->with.cluster->now(); now.self != 0 && (now.leader == 0 || now.leads()))
          ask_silent_peers(me, now);
        watch_health(me, false);
        look_after_members(me);
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
