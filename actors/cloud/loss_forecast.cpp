#include "actors/cloud/loss_forecast.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/cloud/coordinator.hpp"
#include "actors/cluster/move_plans.hpp"
#include "actors/cluster/placement.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/lost_member.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe::cloud {
namespace {

using nlohmann::json;
using member_set = std::set<member_id>;

outcome<member_set> members_to_lose(const snapshot& records, const names& members, const std::string& domain) {
  TRY(check_clustered(records));
  member_set out;
  for (const auto& one : all_members(records))
    if (!domain.empty() && one.record.read([&](auto m) { return view(m.getFailureDomain()) == domain; }))
      out.insert(one.id);
  if (!domain.empty() && out.empty())
    return fail(fault::not_found, "No member is in the failure domain \"" + domain + '"');
  for (const auto& name : members) out.insert(TRY(member_named(records, name)).id);
  if (out.empty()) return fail(fault::invalid, "Name a member or a failure domain");
  return out;
}

outcome<void> check_majority(const std::string& who, size_t left, size_t all) {
  if (2 * left > all) return {};
  return fail(fault::wrong_state,
              who + " would lack a quorum, with " + std::to_string(left) + " of " + std::to_string(all) + " votes");
}

outcome<void> check_database_survives(const services& with, const member_set& lost) {
  auto now = with.cluster->now();
  if (now.leader == 0) return fail(fault::wrong_state, "The cluster's database has no quorum now");
  auto voters = all_members(with.db.read());
  std::erase_if(voters, [&](const auto& one) { return !now.votes[one.id]; });
  auto left = std::ranges::count_if(voters, [&](const auto& one) { return one.online && !lost.contains(one.id); });
  return check_majority("The cluster's database", static_cast<size_t>(left), voters.size());
}

outcome<void> check_control_survives(const snapshot& records, const member_set& lost) {
  auto voters = control_facts_of(records, all_assignments(records));
  std::erase_if(voters, [](const auto& one) { return one.role == control_role::none; });
  if (voters.empty()) return {};
  auto left = std::ranges::count_if(voters, [&](const auto& one) {
    return one.role == control_role::active && one.is == presence::available && !lost.contains(one.id);
  });
  return check_majority("The cloud's monitors and database servers", static_cast<size_t>(left), voters.size());
}

outcome<void> check_ceph_survives(cloud_host& host, const member_set& lost) {
  std::vector<int> osds;
  for (auto id : lost)
    for (auto status = status_of(host.with.db.read(), id); const auto& osd : status.osds) osds.push_back(osd.number);
  return host.ceph.check_all_active()
      .and_then([&] { return host.ceph.check_may_stop(osds); })
      .map_error([](const error& why) {
        return error{why.code, "Ceph would not serve all data (" + why.message + ')'};
      });
}

class loss_report {
public:
  loss_report(const snapshot& records, const member_set& lost, outcome<void> database, outcome<void> ceph)
      : records_{records}, database_{std::move(database)}, ceph_{std::move(ceph)} {
    for (const auto& one : plan_failover(records, lost, false)) moves_.emplace(one.key, one);
  }

  void add_instance(json& into, const member_facts& member, const std::string& key) const {
    auto target = target_of(key);
    auto automatic = target.and_then([&](auto&&) { return check_automatic(member.id, moves_.at(key)); });
    bool runs = is_meant_to_run(records_, member.id, key);
    auto slash = key.find('/');
    into["instances"].push_back({{"project", key.substr(0, slash)},
                                 {"name", key.substr(slash + 1)},
                                 {"member", member.name},
                                 {"running", runs},
                                 {"outcome", automatic ? "automatic"
                                             : target  ? "manual"
                                                       : "down"},
                                 {"target", target.value_or("")},
                                 {"reason", automatic ? "" : automatic.error().message}});
    if (runs && moves_.contains(key) && !target && database_ && ceph_)
      into["problems"].push_back(key + " would stay down: " + target.error().message);
  }

private:
  names pools_of(const planned_move& one) const {
    names out;
    for (const auto& [name, device] : one.spec.read([&](auto s) { return expand(records_, s); }).devices)
      out.emplace_back(get(device, "pool"));
    std::erase(out, "");
    return out;
  }

  outcome<std::string> target_of(const std::string& key) const {
    if (!moves_.contains(key))
      return fail(fault::wrong_state, survives_member(records_, {table::instances, key}) ? "cluster.evacuate is stop"
                                                                                         : "It is on a local pool");
    TRY(outcome<void>{database_});
    const auto& move = moves_.at(key);
    for (const auto& name : pools_of(move))
      if (auto pool = load<schema::PoolSpec>(records_, table::pools, name);
          !ceph_ && pool && pool->read([](auto p) { return view(p.getDriver()).starts_with("ceph"); }))
        return tl::unexpected{ceph_.error()};
    if (move.refusal) return tl::unexpected{*move.refusal};
    return move.to.front().name;
  }

  outcome<void> check_automatic(member_id member, const planned_move& move) const {
    if (server_number(records_, "cluster.healing_threshold") == 0)
      return fail(fault::wrong_state, "cluster.healing_threshold is not set");
    if (!find_lease(records_, member)) return fail(fault::wrong_state, "Its member has no lease");
    for (const auto& pool : pools_of(move)) TRY(check_is_fenced(records_, member, pool));
    return {};
  }

  const snapshot& records_;
  const outcome<void> database_, ceph_;
  std::map<std::string, planned_move> moves_;
};

} // namespace

outcome<json> forecast_loss(cloud_host& host, const names& members, const std::string& domain) {
  auto lost = TRY(members_to_lose(host.with.db.read(), members, domain));
  auto spec = find_spec(host.with.db.read()).value_or(cloud_spec{.state = cloud_state::ready});
  if (spec.state != cloud_state::ready) return fail(fault::wrong_state, "The cloud is not running");
  if (spec.has_ceph && is_witness_here(host.with.db.read()))
    return fail(fault::wrong_state, "A witness cannot ask Ceph; run this on another member");
  auto database = check_database_survives(host.with, lost), control = check_control_survives(host.with.db.read(), lost);
  auto ceph = spec.has_ceph ? control.and_then([&] { return check_ceph_survives(host, lost); }) : outcome<void>{};
  json out{{"database_quorum", database.has_value()},
           {"cloud_quorum", control.has_value()},
           {"ceph_serves", ceph.has_value()},
           {"instances", json::array()},
           {"problems", json::array()}};
  for (const auto& part : {database, control ? ceph : control})
    if (!part) out["problems"].push_back(part.error().message);
  auto records = host.with.db.read();
  loss_report report{records, lost, database, ceph};
  for (const auto& member : all_members(records)) {
    if (!lost.contains(member.id)) continue;
    out["members"].push_back(member.name);
    for (const auto& [where, key] : things_at(records, member.location()))
      if (where == table::instances) report.add_instance(out, member, key);
  }
  return out;
}

} // namespace troupe::cloud
