#include "actors/ovn/ovn_data.hpp"
#include "net/ovn/ovn_setup.hpp"
#include "net/ovn/ovn_tables.hpp"
#include "net/ovn/vswitch_rows.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using std::chrono::seconds;
constexpr seconds connection_patience{10}, northd_patience{30};

bool has_revision(const ovn_data& me, const network_id& network, uint64_t revision) {
  auto* row =
      me.northbound->replica().find(northbound::logical_switch.name, ovn_names{me.owner, network}.inner_switch());
  if (revision == 0) return !row;
  return row && parse_number<uint64_t>(row->at("external_ids", ovn_revision_key)).value_or(0) >= revision;
}

error timed_out(const ovn_data& me, const ovn_waiter& it) {
  auto within = " within " + std::to_string(northd_patience.count()) + " s";
  if (!it.port.empty() && !is_plugged(me.vswitch->replica(), me.with.dir.id, it.host_name, it.port))
    return {fault::unavailable, "Open vSwitch at " + me.vswitch->address() + " has not got the port" + within};
  auto where = "OVN's northbound database at " + me.northbound->address();
  if (it.nb_cfg) return {fault::unavailable, "ovn-northd has not processed the change in " + where + within};
  return {fault::unavailable, where + " has not got the change" + within + "; see the warnings"};
}

// A database that was replaced meanwhile counts from zero again.
bool has_northd_followed(const ovn_data& me, ovn_waiter& it) {
  if (!it.nb_cfg &&
      !std::ranges::all_of(it.revisions, [&](auto& one) { return has_revision(me, one.first, one.second); }))
    return false;
  if (std::ranges::all_of(it.revisions, [](auto& one) { return one.second == 0; })) return true;
  auto& global = me.northbound->replica().only_row(northbound::global.name);
  it.nb_cfg = std::min(it.nb_cfg.value_or(INT64_MAX), global.number("nb_cfg"));
  return !me.northbound->replica().rows(northbound::global.name).empty() && global.number("sb_cfg") >= *it.nb_cfg;
}

// nullopt: it goes on waiting.
std::optional<outcome<void>> result_of(const ovn_data& me, ovn_waiter& it) {
  auto waited = std::chrono::steady_clock::now() - it.since;
  for (auto& session : {me.northbound, me.vswitch})
    if (!session->is_connected())
      return waited < connection_patience ? std::nullopt
                                          : std::optional<outcome<void>>{tl::unexpected{session->problem()}};
  for (auto& [network, revision] : it.revisions)
    if (auto refused = me.refused.find(network); refused != me.refused.end() && waited >= seconds{1})
      return fail(fault::backend_failed, refused->second);
  if (auto problem = me.planned.problems.find(it.host_name);
      problem != me.planned.problems.end() && waited >= seconds{1})
    return fail(fault::unavailable, problem->second);
  bool is_there = it.port.empty() || is_plugged(me.vswitch->replica(), me.with.dir.id, it.host_name, it.port);
  if (has_northd_followed(me, it) && is_there) return outcome<void>{};
  return waited < northd_patience ? std::nullopt : std::optional<outcome<void>>{tl::unexpected{timed_out(me, it)}};
}

// One timer serves the deadlines of all waiters, and the end of `wanted_until`.
void set_alarm(const ovn_ptr& me) {
  auto now = std::chrono::steady_clock::now();
  if ((me->waiters.empty() && me->wanted_until < now) || std::exchange(me->has_alarm, true)) return;
  send_later(me->self, seconds{1}, resume{[me] {
               me->has_alarm = false;
               answer_waiters(me);
               follow_connections(me);
             }});
}

} // namespace

void await_ovn(const ovn_ptr& me, ovn_waiter waiter) {
  if (auto result = result_of(*me, waiter)) return waiter.then(*result);
  me->waiters.push_back(std::move(waiter));
  if (!me->northbound->is_connected()) follow_connections(me);
  set_alarm(me);
}

void answer_waiters(const ovn_ptr& me) {
  std::vector<std::pair<ovn_reply, outcome<void>>> answers;
  me->waiters.remove_if([&](ovn_waiter& it) {
    auto result = result_of(*me, it);
    if (result) answers.emplace_back(std::move(it.then), std::move(*result));
    return result.has_value();
  });
  for (auto& [then, result] : answers) then(result);
  set_alarm(me);
}

} // namespace troupe
