// The changes of port records that this member's instances ask for. All that wait together share one commit.

#include "actors/ovn/ovn_data.hpp"
#include "actors/ovn/port_planner.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "net/ovn/ovn_setup.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr unsigned port_commit_tries = 256; // each member of a large cluster gets its turn
// Each commit makes the writer and ovn-northd go through the whole network, so a burst is collected into few commits.
constexpr size_t burst_requests = 4;
constexpr std::chrono::milliseconds burst_pause{50};

std::string port_key_of(const port_request& it) { return ovn_key("port", it.network, it.nic); }

void ensure_owner(batch& into, const snapshot& records) {
  into.conditions.push_back(unchanged(records, table::ovn, ovn_owner_key));
  if (!into.conditions.back().value) into.writes.push_back({table::ovn, ovn_owner_key, random_hex(4)});
}

struct port_round {
  std::vector<port_request> requests;
  ovn_chassis chassis;
  // Of the last plan:
  std::vector<outcome<void>> results = {};
  std::map<network_id, uint64_t> revisions = {};

  outcome<void> apply(port_planner& planner, const port_request& it, member_id self) {
    if (it.wanted) return planner.attach(it.nic, *it.wanted, {self, it.host_name});
    planner.detach(it.nic, self);
    return {};
  }

  batch plan(const snapshot& records) {
    std::map<network_id, port_planner> planners;
    auto self = own_number(records);
    results.clear();
    for (auto& it : requests) {
      if (auto network = planners.contains(it.network) ? std::nullopt : ovn_network(records, it.network))
        planners.try_emplace(it.network, records, *network);
      auto planner = planners.find(it.network);
      results.push_back(planner == planners.end() ? fail(fault::invalid, "its network does not exist")
                                                  : apply(planner->second, it, self));
    }
    batch out;
    for (auto& [id, planner] : planners) revisions[id] = planner.finish(out, ovn_revision(records, id) == 0);
    if (out.writes.empty()) return out;
    ensure_owner(out, records);
    if (auto known = chassis_of(records, self); !chassis.name.empty() && known.name != chassis.name)
      out.writes.push_back(put_chassis(self, {chassis.name, known.uplinks}));
    return out;
  }
};

// It does not wait for the store's notice, which may come after the reply to the commit.
void await_port(const ovn_ptr& me, const port_request& it, uint64_t revision) {
  if (auto known = me->local_ports.find(port_key_of(it)); known != me->local_ports.end())
    known->second.order = ++me->local_order;
  if (it.then)
    await_ovn(me, {it.then,
                   {{it.network, revision}},
                   it.host_name,
                   it.host_name.empty() ? "" : ovn_names{me->owner, it.network}.port(it.nic)});
}

void commit_requests(const ovn_ptr& me);

void commit_after(const ovn_ptr& me, std::chrono::milliseconds pause) {
  send_later(me->self, pause, resume{[me] {
               me->commits = false;
               commit_requests(me);
             }});
}

void retry_later(const ovn_ptr& me, port_round& round, const error& why) {
  std::erase_if(round.requests, [&](const port_request& it) {
    if (it.then) it.then(tl::unexpected{why});
    return it.then != nullptr;
  });
  me->requests.insert(me->requests.begin(), round.requests.begin(), round.requests.end());
  commit_after(me, failed_commit_pause);
}

void finish_round(const ovn_ptr& me, port_round& round) {
  follow_connections(me);
  for (size_t i = 0; i < round.requests.size(); ++i) {
    auto& it = round.requests[i];
    follow_port(me, me->with.db.read(), port_key_of(it));
    if (it.wanted && round.results[i])
      await_port(me, it, round.revisions.at(it.network));
    else if (it.then)
      it.then(round.results[i]);
    else if (it.wanted)
      log().error("NIC {} has no port in OVN: {}", it.nic, round.results[i].error().message);
  }
  me->chassis->request();
  if (round.requests.size() + me->requests.size() >= burst_requests) return commit_after(me, burst_pause);
  me->commits = false;
  commit_requests(me);
}

void commit_requests(const ovn_ptr& me) {
  if (me->requests.empty() || std::exchange(me->commits, true)) return;
  auto round = std::make_shared<port_round>(port_round{std::exchange(me->requests, {}), {me->chassis_name()}});
  commit_planned(
      me->self, me->with, [round](const snapshot& records) -> outcome<batch> { return round->plan(records); },
      [me, round](const outcome<void>& done) {
        done ? finish_round(me, *round) : retry_later(me, *round, done.error());
      },
      port_commit_tries);
}

void enqueue(const ovn_ptr& me, port_request request) {
  me->requests.push_back(std::move(request));
  commit_requests(me);
}

outcome<void> check_chassis_name(const ovn_data& me) {
  if (!me.chassis_name().empty()) return {};
  return fail(fault::unavailable, "Open vSwitch at " + me.vswitch->address() + " has no external_ids:system-id");
}

} // namespace

// An attach is committed only while OVN can be reached. Its instance sends no detach before it has the reply.
void request_port(const ovn_ptr& me, port_request request) {
  request.wanted ? void(me->attached.insert(port_key_of(request))) : void(me->attached.erase(port_key_of(request)));
  if (!request.then) return enqueue(me, std::move(request));
  await_ovn(me, {[me, request](const outcome<void>& reached) {
              auto ready = reached.and_then([&] { return check_chassis_name(*me); });
              ready ? enqueue(me, request) : request.then(ready);
            }});
}

void adopt_ports(const ovn_ptr& me) {
  std::vector<port_request> requests;
  auto records = me->with.db.read();
  records.scan(table::statuses, "", [&](std::string_view key, std::string_view bytes) {
    auto live = status_record::from_bytes(bytes).read([](auto it) {
      return it.getMonitor() > 0 ? expansion{to_map(it.getConfig()), to_map(it.getDevices())} : expansion{};
    });
    for (auto& nic : nics_of(live)) {
      if (!is_on_ovn(nic) || !own_instance(records, key)) continue;
      port_request it{network_of_nic(records, network_id::of_key(key).project, nic.config),
                      std::string{key} + '/' + nic.device, wanted_port(nic.config, nic.hwaddr),
                      nic.kind == nic_kind::ovn ? nic.host_name : ""};
      auto known = records.get(table::ovn, ovn_key("port", it.network, it.nic));
      if (me->attached.insert(port_key_of(it)).second &&
          (!known || !ovn_port::from_bytes(*known).place_on(own_number(records))))
        requests.push_back(std::move(it));
    }
    return true;
  });
  for (auto& [key, port] : me->local_ports)
    if (!me->attached.contains(key)) requests.push_back({network_of_ovn_key(key), nic_of_ovn_key(key)});
  std::ranges::move(requests, std::back_inserter(me->requests));
  commit_requests(me);
}

void sync_networks(const ovn_ptr& me, const std::vector<network_id>& networks, const ovn_reply& then) {
  auto revisions = std::make_shared<std::map<network_id, uint64_t>>();
  auto plan = [networks, revisions](const snapshot& records) -> outcome<batch> {
    batch out;
    for (auto& id : std::set<network_id>{networks.begin(), networks.end()}) {
      (*revisions)[id] = 0;
      auto network = ovn_network(records, id);
      if (!network) continue;
      port_planner planner{records, *network};
      planner.refit();
      (*revisions)[id] = planner.finish(out, true);
    }
    if (!out.writes.empty()) ensure_owner(out, records);
    return out;
  };
  auto committed = [me, revisions, then](const outcome<void>& done) {
    if (!done) return then(done);
    follow_connections(me);
    bool only_deletes = std::ranges::all_of(*revisions, [](auto& it) { return it.second == 0; });
    if (only_deletes && (me->owner.empty() || !me->northbound->is_connected()))
      return then({}); // the writer removes the rows later
    await_ovn(me, {[then](outcome<void> applied) {
                     if (!applied)
                       applied.error().message += ". The change is saved, and takes effect when OVN works again";
                     then(applied);
                   },
                   *revisions});
  };
  commit_planned(me->self, me->with, plan, committed, port_commit_tries);
}

} // namespace troupe
