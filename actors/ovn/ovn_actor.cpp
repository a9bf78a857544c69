#include "actors/messaging/cluster_view.hpp"
#include "actors/networks/ovn_steps.hpp"
#include "actors/ovn/acl_log.hpp"
#include "actors/ovn/backend_health.hpp"
#include "actors/ovn/ovn_data.hpp"
#include "actors/ovn/ovn_endpoints.hpp"
#include "actors/ovn/port_upkeep.hpp"
#include "actors/projects/ovn_nics.hpp"
#include "actors/records/network_records.hpp"
#include "net/ovn/ovn_setup.hpp"
#include "net/ovn/ovn_tables.hpp"
#include "net/ovn/vswitch_rows.hpp"
#include "runtime/base/text.hpp"

#include <caf/event_based_actor.hpp>
#include <filesystem>

namespace troupe {
namespace {

using ovn_severity = schema::Warning::Severity;
constexpr warning_kind no_northbound{"OVN's northbound database is unreachable", ovn_severity::HIGH};
constexpr warning_kind no_southbound{"OVN's southbound database is unreachable", ovn_severity::MODERATE};
constexpr warning_kind no_vswitch{"Open vSwitch is unreachable", ovn_severity::HIGH};
constexpr warning_kind rows_not_written{"OVN networks are not applied", ovn_severity::HIGH};
constexpr warning_kind ports_not_kept{"OVN ports are not up to date", ovn_severity::MODERATE};
constexpr warning_kind chassis_not_ready{"OVN chassis is not ready", ovn_severity::HIGH};

// ---- what follows a change

void run_upkeep(const ovn_ptr& me, const when_repaired& then) {
  if (!me->writes) return then({});
  auto suspects = std::exchange(me->suspects, {});
  auto plan = [&db = me->with.db, suspects,
               monitors = me->southbound->replica().rows(southbound::service_monitor.name)]() -> outcome<batch> {
    auto records = db.read();
    auto out = plan_port_upkeep(records, suspects);
    plan_backend_health(out, records, monitors);
    out.conditions.push_back(unchanged(records, table::ovn, ovn_owner_key));
    return out.conditions.back().value ? out : batch{};
  };
  auto finish = [me, suspects, then](const outcome<void>& done) {
    bool conflicts = !done && done.error().code == fault::precondition;
    if (!done) me->suspects.insert(suspects.begin(), suspects.end());
    if (conflicts) me->upkeep->request_soon();
    then({false, done || conflicts ? "" : done.error().message});
  };
  on_blocking_thread(me->self, me->with, plan, [me, finish](const outcome<batch>& change) {
    change && !change->writes.empty() ? commit(me->self, me->with, *change, finish) : finish(change.map([](auto&) {}));
  });
}

void suspect(const ovn_ptr& me, const std::string& instance) {
  if (!me->writes) return;
  me->suspects.insert(instance);
  me->upkeep->request_soon();
}

void mark_stale(const ovn_ptr& me, const std::vector<network_id>& networks) {
  if (!me->writes || networks.empty()) return;
  me->stale.insert(networks.begin(), networks.end());
  me->writer->request_soon();
}

void mark_all_stale(const ovn_ptr& me) {
  me->all_stale = true;
  me->writer->request_soon();
}

void follow_ovn_record(const ovn_ptr& me, const snapshot& records, const std::string& key) {
  if (key == ovn_owner_key) return;
  if (key.starts_with(ovn_chassis_prefix)) return mark_all_stale(me);
  auto id = network_of_ovn_key(key);
  if (!key.starts_with("health/")) mark_stale(me, {id});
  if (!key.starts_with(ovn_port_prefix)) return;
  auto instance = instance_of_nic(nic_of_ovn_key(key));
  follow_port(me, records, key);
  if (!me->writes) return;
  me->suspects.insert(instance);
  me->upkeep->start_after(comparison_pause);
  // Its nested NICs may be on other networks.
  for (auto& network : ovn_networks_in(records, id.project))
    for (auto& [nic, port] : ports_of(records, network.id(), instance + '/'))
      if (port.options.contains("nested")) mark_stale(me, {network.id()});
}

void follow_record(const ovn_ptr& me, const snapshot& records, const record_key& changed) {
  auto& [where, key] = changed;
  if (where == table::ovn) return follow_ovn_record(me, records, key);
  if (where == table::instances) return suspect(me, key);
  if (where == table::profiles || where == table::projects || where == table::members) suspect(me, "");
  if (where == table::members || where == table::projects) mark_all_stale(me);
  if (where == table::networks || where == table::own_networks) recheck_uplinks(me);
  if (where == table::config) me->chassis->request_soon();
  if (where == network_tables().load_balancers) me->upkeep->request_soon();
  if (where == network_tables().peers) mark_all_stale(me); // a deleted one no longer names its target
  if (auto id = network_id::of_key(key); where == network_tables().address_sets)
    mark_stale(me, {{id.project, '$' + id.name}});
  if (where == table::networks) mark_stale(me, {network_id::of_key(key)});
  if (me->writes) mark_stale(me, ovn_dependents(records, changed));
}

void follow_records(const ovn_ptr& me, const std::set<record_key>& changed) {
  follow_connections(me);
  if (me->owner.empty()) return;
  auto records = me->with.db.read();
  for (auto& one : changed) follow_record(me, records, one);
  if (std::ranges::any_of(changed, [](auto& one) { return one.first == table::ovn; }))
    announce_status(me->self, me->with, "");
}

// Our own transactions come back too, and find no difference.
void follow_northbound(const ovn_ptr& me, const std::set<std::string>& keys, bool is_new) {
  if (is_new) mark_all_stale(me);
  for (auto& key : keys)
    if (auto prefix = me->writes ? ovn_names::prefix_in(me->owner, key) : ""; !prefix.empty()) {
      me->touched.insert(prefix);
      me->writer->start_after(comparison_pause);
    }
  answer_waiters(me);
}

// A leader reports the changes that it has seen itself.
void follow_gateway(const ovn_ptr& me, const network_id& id) {
  auto& has = me->southbound->replica();
  auto* port = has.find(southbound::port_binding.name, ovn_names{me->owner, id}.gateway_port());
  if (!port) return void(me->gateways.erase(id));
  auto chassis = has.rows(southbound::chassis.name).find(port->text("chassis"));
  auto now = chassis == has.rows(southbound::chassis.name).end() ? "" : chassis->second.text("hostname");
  auto [known, is_new] = me->gateways.try_emplace(id, now);
  if (std::exchange(known->second, now) == now) return;
  header head;
  head.project = id.project;
  propose_quietly(
      me->self, me->with,
      {{}, {}, {lifecycle_event(head, "network", id.name, "network-gateway-changed", id.url(), {{"chassis", now}})}});
}

void follow_southbound(const ovn_ptr& me, const std::set<std::string>& keys, bool) {
  if (!me->southbound->replica().rows(southbound::service_monitor.name).empty()) me->upkeep->request_soon();
  if (std::ranges::none_of(keys, [](auto& key) { return key.starts_with("cr-"); })) return;
  for (auto networks = ovn_networks_in(me->with.db.read()); auto& network : networks)
    if (keys.contains(ovn_names{me->owner, network.id()}.gateway_port())) follow_gateway(me, network.id());
}

void follow_vswitch(const ovn_ptr& me, bool is_new) {
  if (is_new) recheck_uplinks(me);
  bool awaits_removal =
      std::ranges::any_of(me->planned.removed, [&](auto& name) { return me->interfaces.contains(name); });
  awaits_removal ? me->chassis->request_soon() : me->chassis->start_after(comparison_pause);
  follow_connections(me);
  answer_waiters(me);
}

void follow_owner(const ovn_ptr& me, const snapshot& records) {
  if (auto owner = ovn_owner(records); std::exchange(me->owner, owner) == owner) return;
  me->writes = me->has_adopted = false;
  me->local_ports.clear();
  for (auto& key : keys_of(records, table::ovn, ovn_port_prefix)) follow_port(me, records, key);
  me->acl_log = me->owner.empty() ? nullptr : std::make_shared<ovn_acl_log>(me->with);
  recheck_uplinks(me);
}

// A member that is not current may have old records.
void follow_role(const ovn_ptr& me, const snapshot& records) {
  auto standing = me->with.cluster->now();
  bool is_current = !me->owner.empty() && (!is_clustered(records) || standing.current);
  bool writes = is_current && (!is_clustered(records) || standing.leads());
  if (is_current && !std::exchange(me->has_adopted, true)) send(me->self, me->self, resume{[me] { adopt_ports(me); }});
  if (std::exchange(me->writes, writes) == writes) return;
  me->written.clear();
  me->refused.clear();
  me->gateways.clear();
  mark_all_stale(me);
  suspect(me, "");
}

// ---- requests

answers<host_addresses_reply> attach_port(const ovn_ptr& me, const attach_nic& request) {
  reply_promise<host_addresses_reply> promise = promise_of(me->self);
  auto wanted = wanted_port(to_map(request->getOptions()), request.host().hwaddr);
  auto reply = [promise, host = request.host()](const outcome<void>& done) {
    done ? promise.deliver(host)
         : promise.deliver(error{done.error().code, "NIC " + host.key + ": " + done.error().message});
  };
  request_port(me, {request.network(), request->getNic(), wanted,
                    wanted.options.contains("nested") ? "" : text(request->getHostName()), reply});
  return promise;
}

// In case a detach was lost with an actor.
void forget_ports(const ovn_ptr& me, std::string_view key) {
  std::vector<port_request> requests;
  for (auto& [port_key, port] : me->local_ports)
    if (auto instance = network_id::of_key(nic_of_ovn_key(port_key));
        instance_key(instance.project, instance.name) == key)
      requests.push_back({network_of_ovn_key(port_key), nic_of_ovn_key(port_key)});
  for (auto& request : requests) request_port(me, request);
}

void perform_ovn_step(const ovn_ptr& me, const saga_step& step, const step_promise& promise) {
  constexpr std::chrono::seconds until_sync{5};
  auto reply = [promise](const outcome<void>& done) { answer_step(promise, done); };
  if (step.kind == "ovn.reach") {
    me->wanted_until = std::chrono::steady_clock::now() + until_sync;
    return await_ovn(me, {reply});
  }
  std::vector<network_id> networks;
  std::ranges::transform(words_of(view(arguments_of<mail::OvnStep>(step)->getNetworks())), std::back_inserter(networks),
                         network_id::of_key);
  sync_networks(me, networks, reply);
}

ovn_ptr make_ovn_data(caf::event_based_actor* self, services& with, attached_ports& attached) {
  auto me = std::make_shared<ovn_data>(ovn_data{with, self, attached});
  auto session = [&](const char* title, const warning_kind& warning, auto changed) {
    return std::make_shared<ovsdb_session>(with, self, title, warning,
                                           [weak = std::weak_ptr{me}, changed](auto& keys, bool is_new) {
                                             if (auto alive = weak.lock()) changed(alive, keys, is_new);
                                           });
  };
  auto loop = [&](const warning_kind& warning, void (*run)(const ovn_ptr&, const when_repaired&)) {
    return std::make_shared<repair_loop>(
        with, self, repair_loop::subject{warning, "", "/1.0"},
        [weak = std::weak_ptr{me}, run](const when_repaired& then) { run(weak.lock(), then); });
  };
  me->northbound = session("OVN's northbound database", no_northbound, follow_northbound);
  me->southbound = session("OVN's southbound database", no_southbound, follow_southbound);
  me->vswitch = session("Open vSwitch", no_vswitch, [](auto& it, auto&, bool is_new) { follow_vswitch(it, is_new); });
  me->writer = loop(rows_not_written, write_northbound);
  me->upkeep = loop(ports_not_kept, run_upkeep);
  me->chassis = loop(chassis_not_ready, keep_chassis);
  return me;
}

} // namespace

void follow_connections(const ovn_ptr& me) {
  auto records = me->with.db.read();
  follow_owner(me, records);
  follow_role(me, records);
  bool is_wanted =
      (!me->owner.empty() || !me->waiters.empty() || std::chrono::steady_clock::now() < me->wanted_until) &&
      !is_witness_here(records);
  std::error_code none;
  if (is_wanted || me->writes)
    me->northbound->open(northbound_endpoint(records),
                         me->writes ? ovsdb_schema{northbound::tables} : northbound::progress_tables);
  else
    me->northbound->close();
  if (is_wanted || std::filesystem::exists(me->with.dir.ovn_links(), none))
    me->vswitch->open(vswitch_endpoint(), vswitch::tables);
  else
    me->vswitch->close();
  if (!me->writes)
    me->southbound->close();
  else if (me->vswitch->is_connected())
    me->southbound->open(
        southbound_endpoint(records,
                            me->vswitch->replica().only_row(vswitch::root.name).at("external_ids", "ovn-remote")),
        southbound::tables);
}

bool concerns_ovn(table where) {
  auto& of_networks = network_tables();
  const table all[] = {table::ovn,           table::instances,
                       table::profiles,      table::projects,
                       table::members,       table::config,
                       table::networks,      table::own_networks,
                       of_networks.acls,     of_networks.address_sets,
                       of_networks.forwards, of_networks.load_balancers,
                       of_networks.peers};
  return std::ranges::count(all, where) > 0;
}

caf::behavior ovn(caf::event_based_actor* self, services& with, attached_ports& attached) {
  auto me = make_ovn_data(self, with, attached);
  self->attach_functor([me] {
    me->waiters.clear();
    me->requests.clear();
    me->watch.reset();
    me->interfaces.clear();
    me->acl_log.reset();
    for (auto* session : {&me->northbound, &me->southbound, &me->vswitch}) session->reset();
  });
  follow_connections(me);
  return handlers{
      [me](const records_changed& told) { follow_records(me, told.which); },
      [me](standing_changed) { follow_connections(me); },
      [me](const attach_nic& request) { return attach_port(me, request); },
      [me](const detach_nic& request) -> answers<void> {
        request_port(me, {request.network(), request->getNic()});
        return {};
      },
      [me](const forget_host& request) -> answers<void> {
        forget_ports(me, view(request->getKey()));
        return {};
      },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act,
                       [me, step = act.step()](const auto& promise) { perform_ovn_step(me, step, promise); });
      },
      [](const step_undo&) -> answers<void> { return {}; },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
