#include "gateway/views/packet_path.hpp"

#include "actors/networks/setup_reader.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "messages/try.hpp"
#include "net/bridge/bridge.hpp"
#include "net/neighbors.hpp"
#include "net/routes.hpp"

namespace troupe {
namespace {

bool is_on_link(const bridge_plan& plan, const cidr& address) {
  auto subnet = parse_cidr(address.family == AF_INET ? plan.ipv4 : plan.ipv6);
  return subnet && contains(*subnet, address) && subnet->bytes != address.bytes;
}

outcome<bool> is_on_lan(const managed_network& network, const cidr& address) {
  if (!network.config.contains("bridge.external_interfaces")) return false;
  auto plan = TRY(plan_bridge(network.name, network.config, network.member));
  if (!is_on_link(plan, address)) return false;
  auto ports = TRY(locate_neighbors(plan.name, {address}));
  return std::ranges::count(plan.external, ports.front(), &external_interface::name) > 0;
}

bool enters_isolated_bridge(const snapshot& records, const packet& first) {
  return std::ranges::any_of(keys_of(records, table::networks, "default/"), [&](const auto& key) {
    auto config = shared_network(records, network_id::of_key(key)).value_or(managed_network{}).config;
    auto subnet = parse_cidr(get(config, first.destination.family == AF_INET ? "ipv4.address" : "ipv6.address"));
    return is_isolated(config) && subnet && subnet->bytes != first.destination.bytes &&
           contains(*subnet, first.destination) && !contains(*subnet, first.source);
  });
}

outcome<packet_path> path_through_acls(const network_setup& setup, const packet& first) {
  bool from_lan = TRY(is_on_lan(setup.network, first.source)),
       to_lan = TRY(is_on_lan(setup.network, first.destination));
  auto verdicts = evaluate(setup.acls, first, {from_lan, to_lan});
  return packet_path{final_action(verdicts), verdicts,
                     from_lan || to_lan
                         ? ip_text(from_lan ? first.source : first.destination) + " is behind an external interface"
                         : ""};
}

/// The packet as each target that is not offline would get it.
std::vector<packet> translations_of(const address_listener& listener, const packet& first) {
  std::vector<packet> out;
  for (const auto& entry : listener.ports) {
    auto position = position_of(entry.ports, first.destination_port);
    if (!position || entry.protocol != first.protocol) continue;
    for (const auto& target : entry.targets)
      if (!target.offline)
        out.push_back(
            {first.source, target.address, first.protocol, first.source_port, entry.target_port(target, *position)});
    return out;
  }
  if (listener.default_target) out.emplace_back(first).destination = *listener.default_target;
  return out;
}

outcome<packet_path> path_through_listener(const network_setup& setup, const address_listener& listener,
                                           const packet& first) {
  packet_path out{
      is_ovn(setup.network) && !listener.accepts(first) ? acl_action::drop : acl_action::reject,
      {},
      listener.accepts(first)
          ? "no target of the listen address is online"
          : "the listen address has no target for it; only a service of the host at that address could answer"};
  for (const auto& delivered : translations_of(listener, first)) {
    out = TRY(path_through_acls(setup, delivered));
    out.note = "forwarded to " + ip_text(delivered.destination) +
               (delivered.has_ports() ? " port " + std::to_string(delivered.destination_port) : "");
    if (out.action == acl_action::reject && is_ovn(setup.network))
      out.note += "; the client may time out, because OVN rejects from that address";
    if (out.action != acl_action::allow) break;
  }
  return out;
}

/// The addresses of targets that nothing on the network has. Those behind a route or on another member are not looked
/// for.
outcome<std::set<std::string>> absent_targets(const snapshot& records, const managed_network& network,
                                              const std::vector<address_listener>& listeners) {
  std::vector<cidr> wanted;
  for (const auto& listener : listeners)
    for (const auto& target : listener.targets())
      if (target.has_address() && std::ranges::count(wanted, target.address) == 0) wanted.push_back(target.address);
  std::set<std::string> out;
  if (is_ovn(network)) {
    for (const auto& [nic, port] : ports_of(records, network.id()))
      for (const auto& address : port.active ? port.addresses : std::vector<cidr>{}) std::erase(wanted, address);
    for (const auto& address : wanted) out.insert(ip_text(address));
    return out;
  }
  auto plan = TRY(plan_bridge(network.name, network.config, network.member));
  std::erase_if(wanted, [&](const auto& address) { return !is_on_link(plan, address); });
  auto ports = TRY(locate_neighbors(plan.name, wanted));
  for (size_t i = 0; i < ports.size(); ++i)
    if (ports[i].empty()) out.insert(ip_text(wanted[i]));
  return out;
}

finding finding_of_target(const network_setup& setup, const std::string& listen, const port_target& target,
                          const packet& delivered, bool is_absent) {
  auto text = listen + " goes to " + (target.instance.empty() ? ip_text(target.address) : target.instance);
  if (!target.has_address())
    return {"forward", finding::error, text + ", but no such instance has a known address on the network"};
  if (is_absent) return {"forward", finding::error, text + ", but no running instance has that address"};
  if (target.offline) return {"forward", finding::error, text + ", which fails its health check"};
  auto action = delivered.has_ports() ? final_action(evaluate(setup.acls, delivered)) : acl_action::allow;
  if (action == acl_action::allow) return {"forward", finding::ok, text};
  return {"forward", finding::warning, text + ", whose ACLs " + word_of(action) + " the clients that they do not name"};
}

} // namespace

outcome<packet_path> path_of_packet(const snapshot& records, const network_setup& setup, const packet& first) {
  std::set<uint32_t> members{0, own_number(records)};
  for (const auto& member : all_members(records)) members.insert(member.id);
  for (auto member : members)
    for (const auto& listener : TRY(listeners_on(records, setup.network.id(), member)))
      if (listener.address == first.destination &&
          (listener.accepts(first) || !contains(setup.acls.host, first.destination)))
        return path_through_listener(setup, listener, first);
  if (is_isolated(setup.network.config) && setup.acls.enters(first))
    return packet_path{acl_action::reject, {}, "the network is isolated (security.isolated)"};
  auto out = TRY(path_through_acls(setup, first));
  if (out.action != acl_action::allow || !enters_isolated_bridge(records, first) ||
      contains(setup.acls.host, first.source))
    return out;
  out.action = acl_action::reject;
  out.note = "the destination's network is isolated (security.isolated)";
  return out;
}

outcome<finding_list> diagnose_listeners(const snapshot& records, const network_setup& setup) {
  constexpr uint16_t ephemeral_port = 49'999;
  finding_list out;
  auto listeners = TRY(own_listeners(records, setup.network.id()));
  if (listeners.empty()) return out;
  auto absent = TRY(absent_targets(records, setup.network, listeners));
  for (const auto& listener : listeners) {
    auto add = [&](const std::string& port, const port_target& target, uint8_t protocol, uint16_t target_port) {
      packet delivered{remote_address(listener.address.family), target.address, protocol, ephemeral_port, target_port};
      out.push_back(finding_of_target(setup, ip_text(listener.address) + port, target, delivered,
                                      absent.contains(ip_text(target.address))));
    };
    for (const auto& entry : listener.ports)
      for (const auto& target : entry.targets)
        add(' ' + protocol_text(entry.protocol) + '/' + std::to_string(entry.ports.front().first), target,
            entry.protocol, entry.target_port(target, 0));
    if (listener.default_target || !listener.default_instance.empty()) add("", listener.targets().back(), 0, 0);
  }
  return out;
}

} // namespace troupe
