#include "messages/try.hpp"
#include "net/acl/acl_firewall.hpp"
#include "net/bridge/bridge.hpp"
#include "net/bridge/fan.hpp"
#include "net/firewall/nft_text.hpp"
#include "net/names.hpp"

namespace troupe {
namespace {

struct bridge_chains {
  nft_rules input, forward, nat_before, nat_after;
};

struct family_options {
  int family;
  const std::string &address, &nat_address;
  bool nat, nat_after, dhcp, routing, firewall;
};

// Input accepts what instances need of the host; other chains of the host may still refuse the rest. With br_netfilter,
// packets between two ports pass the forward chain too.
void add_filters(bridge_chains& to, const bridge_plan& plan, const family_options& options) {
  bool v4 = options.family == AF_INET;
  auto bridge = nft_quoted(plan.name), family = ' ' + family_match(options.family) + ' ';
  auto in = "iifname " + bridge + family, out = "oifname " + bridge + family;
  to.input.add(in + (v4 ? "ip protocol icmp" : "meta l4proto ipv6-icmp") + " accept");
  if (options.dhcp) to.input.add(in + (v4 ? "udp dport 67" : "udp dport 547") + " accept");
  if (plan.dns_mode != "none")
    for (auto* protocol : {"udp", "tcp"}) to.input.add(in + protocol + " dport 53 accept");
  to.forward.add(in + (options.routing ? "accept" : "oifname != " + bridge + " reject"));
  to.forward.add(out + (options.routing ? "accept" : "iifname != " + bridge + " reject"));
}

// With br_netfilter, multicast between two ports passes the NAT chain too.
outcome<void> add_family(bridge_chains& to, const bridge_plan& plan, const family_options& options) {
  if (options.address.empty()) return {};
  auto subnet = parse_cidr(options.address, options.family);
  if (!subnet) return fail(fault::invalid, "The bridge's address is malformed");
  if (options.firewall) add_filters(to, plan, options);
  if (!options.nat) return {};
  auto ip = nft_family(options.family);
  (options.nat_after ? to.nat_after : to.nat_before)
      .add(ip + " saddr " + cidr_text(network_of(*subnet)) + ' ' + ip + " daddr != " +
           cidr_text(plan.overlay.value_or(network_of(*subnet))) + " oifname != " + nft_quoted(plan.name) +
           (options.nat_address.empty() ? " masquerade" : " snat " + ip + " to " + options.nat_address));
  return {};
}

std::string isolation_chain(const bridge_plan& plan) {
  std::vector own{nft_quoted(plan.name)};
  if (plan.overlay) own.push_back(nft_quoted(fan_link_name(plan.name)));
  nft_rules lines;
  lines.add("ct state established,related accept");
  lines.add("ct status dnat accept");
  lines.add("meta mark " + std::to_string(probe_mark) + " accept");
  lines.add("oifname " + nft_set(own) + " iifname != " + nft_set(own) + " reject");
  own.push_back(nft_quoted("lo"));
  nft_rules queries; // its DNS server knows the instances' names
  for (const auto& [family, text] : {std::pair{"ip", plan.ipv4}, {"ip6", plan.ipv6}})
    if (auto address = parse_cidr(text))
      queries.add("iifname != " + nft_set(own) + ' ' + family + " daddr " + ip_text(*address) +
                  " meta l4proto { tcp, udp } th dport 53 reject");
  return base_chain("isolation", "filter hook forward priority -3", lines) +
         base_chain("isolated_dns", "filter hook input priority -3", queries);
}

acl_bridge acl_bridge_of(const bridge_plan& plan, const std::optional<fan_plan>& fan, uint16_t log_group) {
  acl_bridge out{plan.name, log_group};
  for (const auto& external : plan.external) out.lan_ports.push_back(external.name);
  if (fan) std::tie(out.overlay, out.relay) = std::pair{fan_link_name(plan.name), fan->own.relay()};
  return out;
}

// VXLAN has no authentication. Only members may send to the overlay, and never on behalf of an instance, whose packets
// would get the member's address by NAT.
std::string fan_chains(const bridge_plan& plan, const fan_plan& fan) {
  std::vector<address_range> members;
  for (auto& peer : fan.peers) members.push_back(range_of(peer.underlay));
  auto ip = nft_family(fan.own.underlay.family), bridge = nft_quoted(plan.name);
  auto peers = nft_set(nft_elements(merged(members), fan.own.underlay.family));
  auto overlay = "udp dport " + std::to_string(fan_port) + " @th,96,24 " + std::to_string(fan.vni) + ' ';
  nft_rules input, forward;
  input.add(overlay + "fib saddr . iif oif missing drop");
  if (!peers.empty())
    input.add(overlay + ip + " saddr " + peers + ' ' + ip + " daddr " + ip_text(fan.own.underlay) + " accept");
  input.add(overlay + "drop");
  if (!peers.empty()) forward.add(overlay + ip + " daddr " + peers + " drop");
  forward.add("iifname " + bridge + " ip daddr " + cidr_text(*plan.overlay) +
              " oifname != " + nft_set({bridge, nft_quoted(fan_link_name(plan.name))}) + " reject");
  return base_chain("fan_input", "filter hook input priority -3", input) +
         base_chain("fan_forward", "filter hook forward priority -3", forward);
}

} // namespace

outcome<firewall_table> bridge_firewall(const bridge_plan& plan, const network_setup& setup) {
  if (!is_interface_name(plan.name)) return fail(fault::invalid, "The bridge's name is malformed");
  bridge_chains chains;
  family_options v4{AF_INET,        plan.ipv4,         plan.ipv4_nat_address, plan.ipv4_nat, plan.ipv4_nat_after,
                    plan.ipv4_dhcp, plan.ipv4_routing, plan.ipv4_firewall};
  family_options v6{AF_INET6,       plan.ipv6,         plan.ipv6_nat_address, plan.ipv6_nat, plan.ipv6_nat_after,
                    plan.ipv6_dhcp, plan.ipv6_routing, plan.ipv6_firewall};
  TRY(add_family(chains, plan, v4));
  TRY(add_family(chains, plan, v6));
  auto fan = plan_fan(setup);
  auto subnets = plan.routes;
  for (auto* address : {&plan.ipv4, &plan.ipv6})
    if (auto subnet = parse_cidr(*address)) subnets.push_back(*subnet);
  std::vector<address_range> local;
  std::ranges::transform(subnets, std::back_inserter(local), range_of);
  auto out = acl_firewall(setup.acls, acl_bridge_of(plan, fan, setup.log_group));
  if (is_isolated(setup.network.config)) out.inet += isolation_chain(plan);
  out.inet += base_chain("input", "filter hook input priority filter", chains.input) +
              base_chain("forward", "filter hook forward priority filter", chains.forward) +
              base_chain("postrouting", "nat hook postrouting priority 99", chains.nat_before) +
              base_chain("postrouting_after", "nat hook postrouting priority 120", chains.nat_after) +
              listener_chains(setup.listeners, fan ? fan_link_name(plan.name) : "", merged(std::move(local)),
                              setup.peer_listeners, plan.name) +
              (fan ? fan_chains(plan, *fan) : "");
  return out;
}

} // namespace troupe
