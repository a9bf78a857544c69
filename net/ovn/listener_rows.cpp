// Forwards and load balancers. OVN's Load_Balancer has no port ranges, so each listen port is an entry.

#include "net/ovn/northbound_rows.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

std::string in_brackets(const cidr& address) {
  return address.family == AF_INET ? ip_text(address) : '[' + ip_text(address) + ']';
}
std::string with_port(const cidr& address, uint16_t port) { return in_brackets(address) + ':' + std::to_string(port); }

// The router would announce an internal listen address on the uplink, where a tenant must not choose addresses.
std::string add_balancer(network_rows& to, const address_listener& listener, const std::string& protocol) {
  bool is_internal = to.setup.is_internal(listener.address);
  config_map options{{"ct_flush", "true"}, {"reject", "true"}};
  if (!is_internal && to.setup.uplink && proxies_neighbors(*to.setup.uplink)) options["neighbor_responder"] = "all";
  auto key = to.add_to(to.inner_switch, "load_balancer", northbound::load_balancer,
                       "listener_" + ip_text(listener.address) + '_' + protocol,
                       {{{"protocol", protocol}, {"options", options}}});
  if (!is_internal) to.insert(to.router, "load_balancer", key);
  return key;
}

// False: no running NIC has the address, so the backend is offline.
bool map_backend(network_rows& to, const std::string& balancer, const cidr& address) {
  auto& nics = to.setup.nics;
  auto nic = std::ranges::find_if(nics, [&](auto& it) { return it.active && it.address(address.family) == address; });
  auto family = std::ranges::find(to.families, address.family, &ovn_family::family);
  if (nic == nics.end() || family == to.families.end()) return false;
  to.rows.at(balancer).columns["ip_port_mappings"].entries[in_brackets(address)] =
      to.names.port(nic->key) + ':' + in_brackets(family->probe_address());
  return true;
}

void add_health_check(network_rows& to, const std::string& balancer, const std::string& vip,
                      const health_check& check) {
  config_map options{{"interval", std::to_string(check.interval.count())},
                     {"timeout", std::to_string(check.timeout.count())},
                     {"success_count", std::to_string(check.success_count)},
                     {"failure_count", std::to_string(check.failure_count)}};
  to.add_to(balancer, "health_check", northbound::health_check, balancer.substr(to.prefix.size()) + '_' + vip,
            {{{"vip", vip}, {"options", options}}});
}

void add_listen_ports(network_rows& to, const address_listener& listener, const listen_ports& entry) {
  auto balancer = add_balancer(to, listener, protocol_text(entry.protocol));
  auto targets = entry.targets;
  std::erase_if(targets, [](auto& target) { return !target.has_address(); });
  if (listener.check) std::erase_if(targets, [&](auto& target) { return !map_backend(to, balancer, target.address); });
  for (size_t position = 0, count = count_ports(entry.ports); position < count; ++position) {
    auto vip = with_port(listener.address, port_at(entry.ports, position));
    std::vector<std::string> backends;
    backends.reserve(targets.size());
    for (auto& target : targets) backends.push_back(with_port(target.address, entry.target_port(target, position)));
    to.rows.at(balancer).columns["vips"].entries[vip] = joined(backends, ",");
    if (listener.check) add_health_check(to, balancer, vip, *listener.check);
  }
}

} // namespace

void add_listener_rows(network_rows& to) {
  for (auto& listener : to.setup.listeners) {
    for (auto& entry : listener.ports) add_listen_ports(to, listener, entry);
    if (listener.default_target) // an entry without a port covers all protocols
      to.rows.at(add_balancer(to, listener, "tcp")).columns["vips"].entries[ip_text(listener.address)] =
          ip_text(*listener.default_target);
  }
}

} // namespace troupe
