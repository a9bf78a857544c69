// Keeps this host's Open vSwitch equal to the records: the interfaces of its NICs, and the way to each uplink.

#include "actors/config/server_keys.hpp"
#include "actors/ovn/ovn_data.hpp"
#include "actors/records/network_records.hpp"
#include "net/ovn/ovn_setup.hpp"
#include "net/ovn/ovn_tables.hpp"
#include "net/ovn/vswitch_rows.hpp"
#include "net/parent_link.hpp"

#include <filesystem>
#include <net/if.h>

namespace troupe {
namespace {

std::vector<host_uplink> wanted_uplinks(const snapshot& records) {
  std::set<std::string> names;
  std::ranges::transform(ovn_networks_in(records), std::inserter(names, names.end()), uplink_name);
  std::vector<host_uplink> out;
  auto owner = ovn_owner(records);
  for (auto& name : names)
    if (auto here = find_network(records, {"default", name}); here && !owner.empty())
      out.push_back({*here, ovn_names::physical_network(owner, name)});
  return out;
}

void watch_uplinks(const ovn_ptr& me, const std::vector<host_uplink>& uplinks) {
  host_watch::interest wanted{.link_events = link_changed | carrier_changed};
  for (auto& it : uplinks)
    wanted.links.insert(wanted.links.end(), {uplink_parent(it.network), link_on_parent(it.network.config), it.port});
  std::erase(wanted.links, "");
  if (!me->with.kernel || std::exchange(me->watched, wanted) == wanted) return;
  me->watch = me->with.kernel->subscribe(wanted, [weak = std::weak_ptr{me}, actor = handle_of(me->self)](auto&) {
    post(actor, resume{[weak] {
           if (auto alive = weak.lock()) recheck_uplinks(alive);
         }});
  });
  recheck_uplinks(me); // a change before the subscription was missed
}

watched_interface watch_interface(const ovn_ptr& me, const std::string& name) {
  auto changed = [weak = std::weak_ptr{me}, name] {
    auto alive = weak.lock();
    if (!alive || !alive->interfaces.contains(name)) return;
    auto index = ::if_nametoindex(name.c_str());
    auto before = std::exchange(alive->interfaces.at(name).index, index);
    if (before == 0 || before == index) return alive->chassis->start_after(comparison_pause);
    alive->replaced.insert(name);
    alive->chassis->request_soon();
  };
  auto notify = [actor = handle_of(me->self), changed](auto&) { post(actor, resume{changed}); };
  return {me->with.kernel ? me->with.kernel->subscribe({.links = {name}}, notify) : nullptr,
          ::if_nametoindex(name.c_str())};
}

void add_indexes(const ovn_ptr& me, vswitch_setup& to) {
  auto before = std::exchange(me->interfaces, {});
  auto add = [&](const std::string& name) {
    auto known = before.find(name);
    to.indexes[name] = (me->interfaces[name] = known == before.end() ? watch_interface(me, name) : known->second).index;
  };
  for (auto& [name, port] : to.nics) add(name);
  for (auto& uplink : to.uplinks)
    if (!uplink.port.empty()) add(uplink.port);
}

vswitch_setup vswitch_setup_of(const ovn_data& me, const std::vector<host_uplink>& uplinks) {
  vswitch_setup out{me.with.dir.id, server_text(me.with.db.read(), "network.ovn.integration_bridge"), {}, uplinks};
  out.removed = me.planned.removed;
  std::map<std::string, uint64_t> orders;
  for (auto& [key, port] : me.local_ports) {
    if (port.host_name.empty() || orders[port.host_name] > port.order) continue;
    orders[port.host_name] = port.order;
    out.nics[port.host_name] = ovn_names{me.owner, network_of_ovn_key(key)}.port(nic_of_ovn_key(key));
  }
  return out;
}

void end_if_unused(const ovn_ptr& me) {
  if (!me->owner.empty() || !me->local_ports.empty() || !me->uplinks || !me->uplinks->empty()) return;
  std::error_code ignored;
  std::filesystem::remove(me->with.dir.ovn_links(), ignored);
  me->uplinks.reset();
  follow_connections(me);
}

// A member is a gateway only to the uplinks that work on it.
void report_chassis(const ovn_ptr& me, const std::vector<host_uplink>& uplinks, const when_repaired& then) {
  ovn_chassis now{me->chassis_name()};
  std::string problem = now.name.empty() ? "Open vSwitch has no external_ids:system-id" : "";
  for (auto& it : uplinks) {
    auto why = it.problem.empty() ? std::string{get(me->planned.problems, it.port)} : it.problem;
    if (why.empty()) now.uplinks.push_back(it.network.name);
    if (!why.empty() && problem.empty()) problem = "Uplink " + it.network.name + ": " + why;
  }
  if (problem.empty() && !me->planned.problems.empty()) problem = me->planned.problems.begin()->second;
  commit_planned(
      me->self, me->with,
      [now](const snapshot& records) -> outcome<batch> {
        if (now.name.empty() || ovn_owner(records).empty() || chassis_of(records, own_number(records)) == now)
          return batch{};
        return batch{{unchanged(records, table::ovn, ovn_owner_key)}, {put_chassis(own_number(records), now)}};
      },
      [me, problem, then](const outcome<void>& done) {
        end_if_unused(me);
        then({false, done ? problem : done.error().message});
      });
}

void write_vswitch(const ovn_ptr& me, const std::vector<host_uplink>& uplinks, const when_repaired& then) {
  if (!me->vswitch->is_connected()) return then({});
  ovsdb_transaction change;
  auto wanted = vswitch_setup_of(*me, uplinks);
  add_indexes(me, wanted);
  wanted.replaced = std::exchange(me->replaced, {});
  me->planned = plan_vswitch(change, me->vswitch->replica(), wanted);
  me->vswitch->transact(change, [me, uplinks, then](const outcome<void>& done) {
    if (!done)
      return then({false, done.error().code == fault::unavailable
                              ? ""
                              : "Open vSwitch has not taken a change: " + done.error().message});
    report_chassis(me, uplinks, then);
  });
}

} // namespace

std::string ovn_data::chassis_name() const {
  return vswitch->replica().only_row(vswitch::root.name).at("external_ids", "system-id");
}

void follow_port(const ovn_ptr& me, const snapshot& records, const std::string& key) {
  auto bytes = records.get(table::ovn, key);
  auto port = bytes ? ovn_port::from_bytes(*bytes) : ovn_port{};
  auto* place = port.place_on(own_number(records));
  if (!place && me->local_ports.erase(key) == 0) return;
  if (place) {
    auto [known, is_new] = me->local_ports.try_emplace(key);
    if (std::exchange(known->second.host_name, place->host_name) == place->host_name && !is_new) return;
  }
  me->chassis->request_soon();
}

void recheck_uplinks(const ovn_ptr& me) {
  me->uplinks.reset();
  ++me->uplink_changes;
  me->chassis->request_soon();
}

void keep_chassis(const ovn_ptr& me, const when_repaired& then) {
  if (!me->vswitch->is_connected()) return then({});
  if (me->uplinks && std::ranges::all_of(*me->uplinks, [](auto& it) { return !it.bridge.empty(); }))
    return write_vswitch(me, *me->uplinks, then);
  uplink_host host{me->with.dir.id, me->with.dir.ovn_links()};
  for (auto& [uuid, row] : me->vswitch->replica().rows(vswitch::bridge.name)) host.ovs_bridges.insert(row.text("name"));
  on_blocking_thread(
      me->self, me->with, [&db = me->with.db, host] { return prepare_uplinks(host, wanted_uplinks(db.read())); },
      [me, then, changes = me->uplink_changes](const outcome<std::vector<host_uplink>>& prepared) {
        if (!prepared) return then({false, prepared.error().message});
        if (changes == me->uplink_changes) me->uplinks = *prepared;
        watch_uplinks(me, *prepared);
        write_vswitch(me, *prepared, then);
      });
}

} // namespace troupe
