#include "actors/cluster/members.hpp"

#include "actors/cluster/healing.hpp"
#include "actors/cluster/invitations.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"
#include "messages/json_read.hpp"
#include "runtime/base/uuid.hpp"

#include <nlohmann/json.hpp>

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct members_tick {}; // INTERNAL

constexpr std::chrono::milliseconds members_period{500}, answer_time{1000};
constexpr std::chrono::seconds departure_patience{30};

struct members_data {
  services& with;
  caf::event_based_actor* self;
  std::map<std::string, std::string> tokens = {}; // operation -> the name that it invites
  std::set<std::string> inviting = {};            // operations whose invitation is on its way
  std::multimap<member_id, sure_promise> departures = {};
  std::optional<cluster_view::clock::time_point> leads_since = {};
  cluster_view::clock::time_point looked_at = {};
  std::set<member_id> asked = {}; // for peers, without an answer yet
  sure_promise giving_up = {};
  lease_watch leases = {};
  size_t next_asked = 0;
  bool ticking = false, writing = false, changing_duty = false;
};
using members_ptr = std::shared_ptr<members_data>;

void look_after_members(const members_ptr& me);

// ---- as leader

// Nobody has been silent towards a leader for longer than that has led.
cluster_view::clock::duration silence_of(const members_data& me, member_id who) {
  return cluster_view::clock::now() - std::max(me.with.cluster->heard_from(who), *me.leads_since);
}

bool has_just_answered(const members_data& me, member_id who) {
  return cluster_view::clock::now() - me.with.cluster->heard_from(who) < answer_time;
}

void note_health(batch& into, const members_data& me, const snapshot& records, const cluster_view::standing& now) {
  std::chrono::seconds threshold{server_number(records, "cluster.offline_threshold")};
  for (auto& one : all_members(records)) {
    if (one.state == member_state::LEAVING && !now.votes.contains(one.id))
      erase_member(into, records, one);
    else if (!one.online && (one.id == now.self || has_just_answered(me, one.id)))
      set_offline_since(into, one, 0);
    else if (auto silence = silence_of(me, one.id); one.online && one.id != now.self && silence > threshold)
      set_offline_since(into, one, now_ns() - std::chrono::nanoseconds{silence}.count());
  }
}

// A change that is refused is tried again at the next look.
void give_duties(const members_ptr& me, const snapshot& records, const cluster_view::standing& now) {
  if (me->changing_duty) return;
  auto all = duty_facts_of(records, now);
  for (auto& one : all) one.answers = one.id == now.self || has_just_answered(*me, one.id);
  auto next = next_duty(all, now.self, static_cast<size_t>(server_number(records, "cluster.max_voters")));
  if (!next) return;
  me->changing_duty = true;
  ask<void>(me->self, me->with.find(role::store), *next, [me](const outcome<void>&) { me->changing_duty = false; });
}

void heal_lost_members(const members_ptr& me, const snapshot& records) {
  for (auto lost : me->leases.due_for_healing(records, cluster_view::clock::now()))
    ask<operation_record>(me->self, me->with.find(role::moves), heal_member{lost},
                          [](const outcome<operation_record>&) {});
}

answers<void> hand_lead_over(const members_ptr& me) {
  auto now = me->with.cluster->now();
  auto heir = std::find_if(now.votes.begin(), now.votes.end(), [&](auto& one) {
    return one.second && one.first != now.self && has_just_answered(*me, one.first);
  });
  if (!now.leads() || heir == now.votes.end()) return {};
  me->giving_up = promise_of(me->self);
  tell(me->self, me->with.find(role::store), change_duty{heir->first, change_duty::kind::lead});
  send_later(me->self, answer_time, resume{[promise = me->giving_up] {
               if (promise.pending()) promise.deliver();
             }});
  return me->giving_up;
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
  call_member(me->self, me->with, whom, {"GET", "/internal/cluster/peers"},
              [me, whom, then, identity](const outcome<std::string>& json) {
                me->asked.erase(whom);
                auto peers = json.and_then(parse_json_text).and_then(message_from<schema::Peers>);
                bool is_same_membership = me->with.db.read().get(table::meta, own_pair_key) == identity;
                peers&& is_same_membership ? take_peers(me, *peers, then) : then();
              });
}

void ask_next_peer(const members_ptr& me, member_id self) {
  auto whom = known_peers(me->with).read([&](schema::Peers::Reader peers) {
    auto all = peers.getMembers();
    return all.size() == 0 ? self : all[static_cast<unsigned>(me->next_asked++ % all.size())].getId();
  });
  if (whom != self && !me->asked.contains(whom)) ask_peer(me, whom, [] {});
}

// ---- every member

void answer_departures(const members_ptr& me, const snapshot& records) {
  std::erase_if(me->departures, [&](auto& waiting) {
    if (waiting.second.pending() && !find_member(records, waiting.first)) waiting.second.deliver();
    return !waiting.second.pending();
  });
}

void write_upkeep(const members_ptr& me, const snapshot& records, const cluster_view::standing& now) {
  if (me->writing) return;
  batch change;
  if (now.leads()) note_health(change, *me, records, now);
  if (now.leads()) me->leases.revoke_expired(change, records, cluster_view::clock::now());
  if (change.writes.empty()) note_own_version(change, records, own_format(me->with));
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
  if (me->giving_up.pending() && now.leader != 0 && !now.leads()) me->giving_up.deliver();
  end_used_tokens(me, records);
  // A leader that has stood still itself has not been listening.
  bool stood_still = time - std::exchange(me->looked_at, time) > members_period + answer_time;
  if (!now.leads() || stood_still) {
    me->leads_since.reset();
    me->leases = {};
  }
  if (now.leads() && !me->leads_since) me->leads_since = time;
  if (now.self == 0) return;
  bool watches = now.leads() || now.leader == 0;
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
      [me](give_up_lead) { return hand_lead_over(me); },
      [me](const operation_ended& over) {
        me->tokens.erase(over.id());
        look_after_members(me);
      },
      [me](const records_changed&) { look_after_members(me); },
      [me](standing_changed) { look_after_members(me); },
      [me](members_tick) {
        me->ticking = false;
        if (auto now = me->with.cluster->now(); now.self != 0 && now.leader == 0) ask_next_peer(me, now.self);
        look_after_members(me);
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
