// The network's own switch: its ports, DHCP and DNS.

#include "net/ovn/northbound_rows.hpp"
#include "net/ovn/ovn_keys.hpp"
#include "net/zones/zone.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

config_map dhcp_options_of(const ovn_setup& setup, const ovn_family& it) {
  auto value = [&](const char* key) { return std::string{value_or_default(ovn_rows, setup.network.config, key)}; };
  auto search = joined(words_of(value("dns.search")), ","), gateway = ip_text(it.gateway);
  config_map out;
  if (auto resolvers = setup.resolvers(it); !resolvers.empty()) out["dns_server"] = ovn_set(resolvers);
  if (it.family == AF_INET6) {
    out["server_id"] = inner_hwaddr(setup.network);
    out["domain_search"] = in_quotes(search.empty() ? value("dns.domain") : search);
    if (it.slaac) out["dhcpv6_stateless"] = "true";
    return out;
  }
  out.insert({{"server_id", gateway},
              {"server_mac", inner_hwaddr(setup.network)},
              {"router", gateway},
              {"lease_time", "3600"},
              {"mtu", value("bridge.mtu")},
              {"domain_name", in_quotes(value("dns.domain"))}});
  if (!search.empty()) out["domain_search_list"] = in_quotes(search);
  if (it.l3only) out["classless_static_route"] = '{' + gateway + "/32,0.0.0.0, 0.0.0.0/0," + gateway + '}';
  return out;
}

// A routed subnet with host bits of zero is allowed as a whole.
std::string allowed_addresses(const network_rows& of, const ovn_nic& nic) {
  auto out = nic.hwaddr;
  for (auto& it : of.families)
    if (auto address = nic.address(it.family); address || (nic.is_open && !it.dhcp))
      out += ' ' + prefix_text(address.value_or(it.subnet()));
  for (auto* routes : {&nic.routes, &nic.external_routes})
    for (auto& route : *routes) out += ' ' + prefix_text(route);
  return out == nic.hwaddr ? out + " 0.0.0.0" : out; // a MAC address alone would allow all addresses
}

// OVN 23.03 takes the netmask from the row's subnet, whatever the options say. For l3only, each address has a row.
std::string dhcp_row(network_rows& to, const ovn_family& it, const cidr& address) {
  auto subnet = cidr_text(it.l3only && it.family == AF_INET ? address : it.subnet());
  if (auto key = to.prefix + "dhcp_" + subnet; to.rows.contains(key)) return key;
  return to.add(northbound::dhcp_options, "dhcp_" + subnet,
                {{{"cidr", subnet}, {"options", dhcp_options_of(to.setup, it)}}});
}

void add_nic_port(network_rows& to, const ovn_nic& nic) {
  auto addresses = nic.hwaddr;
  for (auto& address : nic.addresses) addresses += ' ' + ip_text(address);
  ovsdb_row row{{{"addresses", addresses},
                 {"port_security", allowed_addresses(to, nic)},
                 {"parent_name", nic.parent_port},
                 {"tag_request", nic.vlan},
                 {"external_ids", config_map{{"troupe-nic", nic.key}}}}};
  if (!nic.chassis.empty() && nic.vlan.empty())
    row.columns["options"] = config_map{{"requested-chassis", joined(nic.chassis, ",")}};
  for (auto& it : to.families)
    if (auto address = nic.address(it.family); address && it.dhcp)
      row.columns[it.family == AF_INET ? "dhcpv4_options" : "dhcpv6_options"] = dhcp_row(to, it, *address);
  to.add_to(to.inner_switch, "ports", northbound::switch_port, to.names.port(nic.key).substr(to.prefix.size()),
            std::move(row));
}

// The burst has to hold a few of the largest offloaded segments.
void add_rate_limit(network_rows& to, const ovn_nic& nic, acl_direction direction) {
  constexpr uint64_t burst_kilobits_min = 2000;
  if (nic.rates[direction] == 0) return;
  auto kilobits = std::clamp<uint64_t>(nic.rates[direction] / 1000, 1, UINT32_MAX);
  auto port = to.names.port(nic.key);
  config_map bandwidth{{"rate", std::to_string(kilobits)},
                       {"burst", std::to_string(std::max(kilobits / 5, burst_kilobits_min))}};
  to.add_to(to.inner_switch, "qos_rules", northbound::qos, port.substr(to.prefix.size()) + '_' + word_of(direction),
            {{{"direction", direction == egress ? "from-lport" : "to-lport"},
              {"priority", "100"},
              {"match", (direction == egress ? "inport == " : "outport == ") + in_quotes(port)},
              {"bandwidth", bandwidth}}});
}

// Of an instance's NICs on the network, the first has the name.
config_map dns_records_of(const network_rows& of) {
  auto domain = lower(value_or_default(ovn_rows, of.setup.network.config, "dns.domain"));
  config_map out;
  auto add = [&](const std::string& label, const std::vector<cidr>& addresses) {
    std::string texts;
    for (auto& address : addresses) {
      texts += (texts.empty() ? "" : " ") + ip_text(address);
      out.emplace(reverse_name(address), label + '.' + domain);
    }
    if (!texts.empty()) out.emplace(label + '.' + domain, texts);
  };
  std::vector<cidr> gateways;
  std::ranges::transform(of.families, std::back_inserter(gateways), &ovn_family::gateway);
  add("_gateway", gateways);
  for (auto& nic : of.setup.nics)
    if (!nic.hostname.empty()) add(lower(nic.hostname), nic.addresses);
  return out;
}

// The switch answers ARP and NDP for an internal listen address with the router's MAC address.
std::string router_link_addresses(const network_rows& of) {
  auto out = inner_hwaddr(of.setup.network);
  for (auto& it : of.families) out += ' ' + ip_text(it.gateway);
  for (auto& listener : of.setup.listeners)
    if (of.setup.is_internal(listener.address)) out += ' ' + ip_text(listener.address);
  return out;
}

} // namespace

void add_switch_rows(network_rows& to) {
  config_map ids{{"troupe-network", to.setup.network.id().key()},
                 {ovn_revision_key, std::to_string(to.setup.revision)}};
  to.inner_switch = to.add(northbound::logical_switch, "int", {{{"external_ids", ids}}});
  to.router_link = to.add_to(to.inner_switch, "ports", northbound::switch_port, "int_router",
                             {{{"type", "router"},
                               {"addresses", router_link_addresses(to)},
                               {"options", config_map{{"router-port", to.prefix + "router_int"}}}}});
  to.add_to(to.inner_switch, "dns_records", northbound::dns, "dns", {{{"records", dns_records_of(to)}}});
  for (auto& nic : to.setup.nics) add_nic_port(to, nic);
  for (auto& nic : to.setup.nics)
    for (auto direction : {egress, ingress}) add_rate_limit(to, nic, direction);
}

} // namespace troupe
