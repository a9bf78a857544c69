#include "actors/ovn/backend_health.hpp"

#include "actors/messaging/command.hpp"
#include "actors/networks/health_checker.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "net/ovn/ovn_setup.hpp"

namespace troupe {
namespace {

// By "LOGICAL-PORT tcp 10.0.0.2 80". OVN's status "error" counts as offline.
config_map monitor_statuses(const ovsdb_rows& monitors) {
  config_map out;
  for (auto& [uuid, row] : monitors)
    if (auto status = row.text("status"); !status.empty())
      out[row.text("logical_port") + ' ' + row.text("protocol") + ' ' +
          ip_text(parse_ip(row.text("ip")).value_or(cidr{})) + ' ' + row.text("port")] =
          status == "online" ? status : "offline";
  return out;
}

struct health_reader {
  const config_map& statuses;
  ovn_names names;
  ovn_ports ports;

  // Empty: OVN has not checked it yet.
  std::string status_of(const listen_ports& entry, const port_target& target) const {
    for (auto& [nic, port] : ports)
      if (port.active && std::ranges::count(port.addresses, target.address) > 0)
        return std::string{get(statuses, names.port(nic) + ' ' + entry.health_key(target))};
    return "offline";
  }
};

void plan_balancer_health(batch& into, const snapshot& records, const network_id& id, const address_listener& listener,
                          const health_reader& reader) {
  auto before = backend_health(records, 0, id, listener.address);
  config_map now;
  for (auto& entry : listener.ports)
    for (auto& target : entry.targets) {
      if (!target.has_address()) continue;
      auto key = entry.health_key(target), status = reader.status_of(entry, target);
      if (status.empty()) status = get(before, key);
      if (status.empty() || !now.emplace(key, status).second || status == get(before, key)) continue;
      into.events.push_back(backend_health_event(id, listener.address, target.backend,
                                                 {entry.protocol, target.address, entry.target_port(target, 0)},
                                                 status));
    }
  if (now != before)
    into.writes.push_back(
        put(table::ovn, ovn_key("health", id, ip_text(listener.address)),
            message<schema::BackendHealth>::make([&](auto to) { fill(to.initTargets(count(now)), now); })));
}

} // namespace

void plan_backend_health(batch& into, const snapshot& records, const ovsdb_rows& monitors) {
  std::set<network_id> networks;
  for (auto& key : keys_of(records, network_tables().load_balancers)) networks.insert(network_id::of_key(key));
  auto statuses = monitor_statuses(monitors);
  auto stale = keys_of(records, table::ovn, "health/");
  for (auto& id : networks) {
    auto listeners = ovn_network(records, id) ? own_listeners(records, id).value_or(std::vector<address_listener>{})
                                              : std::vector<address_listener>{};
    std::erase_if(listeners, [](auto& it) { return !it.check; });
    if (listeners.empty()) continue;
    health_reader reader{statuses, {ovn_owner(records), id}, ports_of(records, id)};
    for (auto& listener : listeners) {
      std::erase(stale, ovn_key("health", id, ip_text(listener.address)));
      plan_balancer_health(into, records, id, listener, reader);
    }
  }
  for (auto& key : stale) into.writes.push_back(erase(table::ovn, key));
}

} // namespace troupe
