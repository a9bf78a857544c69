#include "gateway/cluster/quorum_recovery.hpp"

#include "actors/cluster/member_change.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "messages/json_read.hpp"
#include "persist/replication/log.hpp"
#include "runtime/awaited.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

struct roll_call {
  std::vector<std::string> reachable, lost;
  std::vector<member_facts> gone;
};

auto log_order(const message<schema::LogPosition>& of) {
  return of.read([](auto p) { return std::pair{p.getTerm(), p.getLast()}; });
}

outcome<roll_call> call_the_roll(const services& with) {
  auto all = all_members(with.db.read());
  std::vector<awaited<outcome<std::string>>> answers(all.size());
  for (size_t i = 0; i < all.size(); ++i)
    call_member_by_rest(with, all[i].id, {"GET", "/internal/cluster/log"}, answers[i]);
  roll_call out;
  auto own = own_log_position(with);
  auto now = with.cluster->now();
  int majority = 0;
  for (size_t i = 0; i < all.size(); ++i) {
    auto position = all[i].id == now.self
                        ? own
                        : answers[i].get().and_then(parse_json_text).and_then(message_from<schema::LogPosition>);
    if (now.votes[all[i].id]) majority += position ? 1 : -1;
    (position ? out.reachable : out.lost).push_back(all[i].name);
    if (!position)
      out.gone.push_back(all[i]);
    else if (position->read([](auto p) { return p.getHasLeader(); }))
      return fail(fault::wrong_state,
                  "The cluster has a leader, according to member \"" + all[i].name + "\": there is nothing to recover");
    else if (log_order(*position) > log_order(own))
      return fail(fault::wrong_state,
                  "Member \"" + all[i].name + "\" has newer changes than this one; recover the cluster there");
  }
  if (majority > 0)
    return fail(fault::wrong_state,
                "A majority of the voters is reachable and can elect a leader: there is nothing to recover");
  return out;
}

outcome<void> go_on_without(const services& with, const header& head, const std::vector<member_facts>& gone) {
  lead_alone request;
  for (auto& one : gone) request.also.push_back(shut_out(one.fingerprint));
  auto mark_offline = [head, gone](const snapshot& records) -> outcome<batch> {
    batch out{{}, {}, {member_event(head, own_name(records, {}), "cluster-member-recovered")}};
    mark_roster(out, records);
    for (auto& one : gone)
      if (auto member = find_member(records, one.id); member && member->online)
        set_offline_since(out, *member, now_ns());
    return out;
  };
  return read_answer<void>(ask_and_wait(with.system, with.find(role::store), request)).and_then([&] {
    return read_answer<void>(ask_and_wait(with.system, with.find(role::members), change_members{mark_offline}));
  });
}

} // namespace

message<schema::LogPosition> own_log_position(const services& with) {
  auto kept = replication::read_log(with.db.read());
  auto applied = replication::read_applied(with.db.read());
  return message<schema::LogPosition>::make([&](schema::LogPosition::Builder p) {
    p.setTerm(kept.entries.empty() ? kept.marker.value_or(replication::log_marker{}).term : kept.entries.back().term);
    p.setLast(std::max(applied, kept.first + kept.entries.size() - 1));
    p.setHasLeader(with.cluster->now().leader != 0);
  });
}

outcome<message<schema::ClusterRecovery>> recover_quorum(const services& with, const header& head,
                                                         const message<schema::ClusterRecovery>& request) {
  if (auto good = check_clustered(with.db.read()); !good) return tl::unexpected{good.error()};
  auto roll = call_the_roll(with);
  if (!roll) return tl::unexpected{roll.error()};
  if (auto [confirms, named] = request.read([](auto r) {
        return std::pair{r.getConfirm(), to_vector(r.getLost())};
      });
      confirms) {
    if (!std::is_permutation(named.begin(), named.end(), roll->lost.begin(), roll->lost.end()))
      return fail(fault::precondition,
                  "The unreachable members differ from those that were named as lost; check them again");
    if (auto done = go_on_without(with, head, roll->gone); !done) return tl::unexpected{done.error()};
  }
  return message<schema::ClusterRecovery>::make([&](schema::ClusterRecovery::Builder r) {
    fill(r.initReachable(static_cast<unsigned>(roll->reachable.size())), roll->reachable);
    fill(r.initLost(static_cast<unsigned>(roll->lost.size())), roll->lost);
  });
}

} // namespace troupe
