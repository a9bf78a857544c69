// The network's router: its ports to the network, the uplink and the peers, with routes, NAT and source filters.

#include "net/ovn/northbound_rows.hpp"
#include "net/ovn/ovn_keys.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

enum policy_priority {
  drop_unknown_source = 500,
  allow_peer = 600,
  drop_towards_uplink = 700,
  allow_exported = 800,
  drop_closed_port = 900
};

std::string ovn_setting(const network_rows& of, const char* key) {
  return std::string{value_or_default(ovn_rows, of.setup.network.config, key)};
}

std::string inner_router_port(const network_rows& of) { return of.prefix + "router_int"; }

void add_route(network_rows& to, const cidr& prefix, const std::string& next_hop, const std::string& port) {
  to.add_to(to.router, "static_routes", northbound::route, "route_" + cidr_text(prefix),
            {{{"ip_prefix", cidr_text(prefix)}, {"nexthop", next_hop}, {"output_port", port}}});
}

void add_policy(network_rows& to, const std::string& name, policy_priority priority, const std::string& match) {
  bool allows = priority == allow_peer || priority == allow_exported;
  to.add_to(to.router, "policies", northbound::policy, "policy_" + name,
            {{{"priority", std::to_string(priority)}, {"match", match}, {"action", allows ? "allow" : "drop"}}});
}

// The match of packets from these sources, of which there is at least one.
std::string source_match(network_rows& to, const std::string& name, const std::vector<cidr>& sources) {
  std::vector<std::string> terms;
  for (int family : ip_families) {
    std::vector<std::string> texts;
    std::ranges::transform(of_family(sources, family), std::back_inserter(texts), prefix_text);
    if (texts.empty()) continue;
    auto set = to.add(northbound::address_set, name + '_' + match_family(family), {{{"addresses", texts}}});
    terms.push_back(match_family(family) + ".src == $" + set);
  }
  return '(' + joined(terms, " || ") + ')';
}

config_map advertisement_settings(const network_rows& of, const ovn_family& it) {
  auto search = joined(words_of(ovn_setting(of, "dns.search")), ",");
  config_map out{{"address_mode", !it.dhcp   ? "slaac"
                                  : it.slaac ? "dhcpv6_stateless"
                                             : "dhcpv6_stateful"},
                 {"send_periodic", "true"},
                 {"min_interval", "30"},
                 {"max_interval", "60"},
                 {"mtu", ovn_setting(of, "bridge.mtu")},
                 {"dnssl", search.empty() ? ovn_setting(of, "dns.domain") : search}};
  if (auto resolvers = of.setup.resolvers(it); !resolvers.empty()) out["rdnss"] = ip_text(resolvers.front());
  return out;
}

void add_inner_port(network_rows& to) {
  ovsdb_row row{{{"mac", inner_hwaddr(to.setup.network)}}};
  for (auto& it : to.families) {
    row.columns["networks"].entries.emplace(cidr_text(it.l3only ? bare(it.gateway) : it.gateway), "");
    if (it.family == AF_INET6) row.columns["ipv6_ra_configs"] = advertisement_settings(to, it);
    if (it.l3only) add_route(to, it.subnet(), "discard", {});
  }
  auto port = to.add_to(to.router, "ports", northbound::router_port, "router_int", std::move(row));
  for (auto& nic : to.setup.nics)
    for (auto& it : to.families) {
      auto address = nic.address(it.family);
      if (!address) continue;
      if (it.l3only) add_route(to, *address, ip_text(*address), port);
      for (auto* routes : {&nic.routes, &nic.external_routes})
        for (auto& route : of_family(*routes, it.family)) add_route(to, route, ip_text(*address), port);
    }
}

// The order of the chassis differs between networks, and stays when others come and go.
std::string add_gateways(network_rows& to) {
  constexpr uint32_t priority_max = 32767;
  auto group = to.add(northbound::chassis_group, "gateways");
  for (auto& chassis : to.setup.gateways) {
    auto hash = ovn_names::hash(to.prefix + chassis);
    auto priority = std::stoul(hash.substr(0, 7), nullptr, 16) % priority_max + 1;
    to.add_to(group, "ha_chassis", northbound::chassis, "gateway_" + hash,
              {{{"chassis_name", chassis}, {"priority", std::to_string(priority)}}});
  }
  return group;
}

void add_snat(network_rows& to, const cidr& inside, const cidr& outside) {
  to.add_to(to.router, "nat", northbound::nat, "snat_" + cidr_text(inside),
            {{{"type", "snat"}, {"logical_ip", cidr_text(inside)}, {"external_ip", ip_text(outside)}}});
}

// A NAT of each address to itself makes the router answer ARP and NDP for it.
void add_neighbor_proxies(network_rows& to, const cidr& subnet) {
  if (!proxies_neighbors(*to.setup.uplink) || !can_be_proxied(subnet)) return;
  for (int i = 0; i < 1 << (subnet.width() - subnet.prefix); ++i) {
    auto address = ip_text(nth_address(subnet, i));
    to.add_to(to.router, "nat", northbound::nat, "proxy_" + address,
              {{{"type", "dnat_and_snat"},
                {"logical_ip", address},
                {"external_ip", address},
                {"options", config_map{{"stateless", "true"}}}}});
  }
}

// Returns the sources that may leave through the uplink.
std::vector<cidr> add_translations(network_rows& to, const ovn_family& it) {
  std::vector<cidr> out{it.subnet(), *it.outer_address};
  auto outside = it.nat_address.value_or(*it.outer_address);
  if (it.nat) add_snat(to, it.subnet(), outside);
  for (auto& nic : to.setup.nics) {
    if (auto address = nic.address(it.family); address && !it.nat) add_neighbor_proxies(to, *address);
    for (auto& route : of_family(nic.external_routes, it.family)) add_neighbor_proxies(to, out.emplace_back(route));
    if (it.nat)
      for (auto& route : of_family(nic.routes, it.family)) add_snat(to, out.emplace_back(route), outside);
  }
  return out;
}

void add_outer_switch(network_rows& to) {
  auto outer = to.add(northbound::logical_switch, "ext");
  to.add_to(outer, "ports", northbound::switch_port, "ext_router",
            {{{"type", "router"},
              {"addresses", "router"},
              {"options", config_map{{"router-port", to.names.outer_router_port()}, {"nat-addresses", "router"}}}}});
  to.add_to(outer, "ports", northbound::switch_port, "ext_uplink",
            {{{"type", "localnet"},
              {"addresses", "unknown"},
              {"options",
               config_map{{"network_name", ovn_names::physical_network(to.setup.owner, to.setup.uplink->name)}}}}});
}

// `inside`: the ports from which packets could reach the uplink.
void add_uplink_port(network_rows& to, const std::vector<std::string>& inside,
                     const std::vector<cidr>& inside_subnets) {
  auto port = to.names.outer_router_port();
  std::vector<std::string> networks;
  std::vector<cidr> exported;
  for (auto& it : to.families) {
    auto gateway = uplink_family_of(*to.setup.uplink, it.family).gateway;
    if (!gateway || !it.outer_address) continue;
    networks.push_back(ip_text(*it.outer_address) + '/' + std::to_string(gateway->prefix));
    add_route(to, {it.family}, ip_text(*gateway), port);
    std::ranges::copy(add_translations(to, it), std::back_inserter(exported));
  }
  if (networks.empty()) return;
  add_outer_switch(to);
  to.add_to(to.router, "ports", northbound::router_port, "router_ext",
            {{{"mac", outer_hwaddr(to.setup.network)},
              {"networks", networks},
              {"ha_chassis_group", add_gateways(to)},
              {"options", config_map{{"gateway_mtu", ovn_setting(to, "bridge.mtu")}}}}});
  auto leaves = " && outport == " + in_quotes(port);
  add_policy(to, "exported", allow_exported,
             "inport == " + in_quotes(inner_router_port(to)) + leaves + " && " +
                 source_match(to, "exported", exported));
  add_policy(to, "not_exported", drop_towards_uplink, "inport == {" + joined(inside, ", ") + '}' + leaves);
  for (const auto& listener : to.setup.listeners) // it was not translated, and the uplink's router would send it back
    if (auto address = ip_text(listener.address); !to.setup.is_internal(listener.address))
      add_policy(to, "closed_" + address, drop_closed_port,
                 (listener.address.family == AF_INET ? "ip4.dst == " : "ip6.dst == ") + address);
  add_policy(to, "spoofed", drop_unknown_source,
             "inport == " + in_quotes(port) + " && " + source_match(to, "inside", inside_subnets));
}

// Returns the name of the port.
std::string add_peer_port(network_rows& to, const ovn_peer& peer) {
  auto name = "peer_" + ovn_names::hash(peer.network.id().key());
  std::vector<std::string> networks;
  for (auto& it : to.families) networks.push_back(cidr_text(bare(it.gateway)));
  auto other_end =
      ovn_names{to.setup.owner, peer.network.id()}.prefix + "peer_" + ovn_names::hash(to.setup.network.id().key());
  auto port = to.add_to(to.router, "ports", northbound::router_port, name,
                        {{{"mac", outer_hwaddr(to.setup.network)}, {"networks", networks}, {"peer", other_end}}});
  for (auto& theirs : ovn_families(peer.network))
    if (std::ranges::count(to.families, theirs.family, &ovn_family::family) > 0)
      for (auto& prefix : of_family(peer.prefixes, theirs.family)) add_route(to, prefix, ip_text(theirs.gateway), port);
  auto enters = "inport == " + in_quotes(port);
  if (!peer.prefixes.empty()) add_policy(to, name, allow_peer, enters + " && " + source_match(to, name, peer.prefixes));
  add_policy(to, name + "_other", drop_unknown_source, enters);
  return port;
}

} // namespace

void add_router_rows(network_rows& to) {
  // By default OVN keeps a learned MAC address forever, so a replaced gateway would stay unreachable.
  config_map options{{"always_learn_from_arp_request", "false"},
                     {"dynamic_neigh_routers", "true"},
                     {"mac_binding_age_threshold", "300"}};
  to.router = to.add(northbound::router, "router", {{{"options", options}}});
  add_inner_port(to);
  std::vector inside{in_quotes(inner_router_port(to))};
  std::vector<cidr> subnets;
  for (auto& it : to.families) subnets.push_back(it.subnet());
  for (auto& peer : to.setup.peers) {
    inside.push_back(in_quotes(add_peer_port(to, peer)));
    for (auto& it : ovn_families(peer.network)) subnets.push_back(it.subnet());
  }
  if (to.setup.uplink) add_uplink_port(to, inside, subnets);
}

} // namespace troupe
