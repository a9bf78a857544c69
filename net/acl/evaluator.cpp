#include "net/acl/evaluator.hpp"

#include <algorithm>
#include <netinet/icmp6.h>

namespace troupe {
namespace {

bool rule_matches(const acl_rule& rule, const packet& it) {
  auto has_address = [](const acl_subject& subject, const cidr& address) {
    return subject.empty() ||
           std::ranges::any_of(subject, [&](auto& part) { return contains(part->addresses, address); });
  };
  auto has_port = [](const port_list& list, uint16_t port) { return list.empty() || position_of(list, port); };
  return rule.enabled && (rule.protocol == 0 || rule.protocol == it.protocol) && has_address(rule.source, it.source) &&
         has_address(rule.destination, it.destination) && has_port(rule.source_ports, it.source_port) &&
         has_port(rule.destination_ports, it.destination_port) &&
         rule.icmp_type.value_or(it.icmp_type) == it.icmp_type && rule.icmp_code.value_or(it.icmp_code) == it.icmp_code;
}

const acl_port* port_with(const acl_setup& setup, const cidr& address) {
  auto at = std::ranges::find_if(setup.ports, [&](auto& port) { return contains(port.addresses, address); });
  return at == setup.ports.end() ? nullptr : &*at;
}

bool is_of_nic(const acl_setup& setup, const cidr& address) {
  return !contains(setup.host, address) && (contains(setup.inside, address) || port_with(setup, address));
}

// The rejection of a packet without a connection is such an error, and is not related to anything.
bool is_icmp_error(const packet& it) {
  if (it.protocol == IPPROTO_ICMP) return it.icmp_type == 3 || it.icmp_type == 11 || it.icmp_type == 12;
  return it.protocol == IPPROTO_ICMPV6 && it.icmp_type >= 1 && it.icmp_type <= 4;
}

bool is_baseline(const acl_setup& setup, const packet& it) {
  if (contains(setup.relays, it.source)) return true;
  if (contains(setup.resolvers, it.destination) && it.has_ports() && it.destination_port == 53) return true;
  bool to_host = contains(setup.host, it.destination), from_host = contains(setup.host, it.source);
  if (!to_host && !from_host && !(is_of_nic(setup, it.source) && is_of_nic(setup, it.destination))) return false;
  if (it.protocol == IPPROTO_IGMP || (from_host && is_icmp_error(it))) return true;
  if (it.protocol == IPPROTO_ICMPV6)
    return std::ranges::count(baseline_icmp6_types, it.icmp_type) > 0 ||
           (from_host && it.icmp_type == ND_ROUTER_ADVERT);
  bool v4 = it.source.family == AF_INET, udp = it.protocol == IPPROTO_UDP;
  int dhcp_server = v4 ? 67 : 547, dhcp_client = v4 ? 68 : 546;
  if (to_host) return (it.has_ports() && it.destination_port == 53) || (udp && it.destination_port == dhcp_server);
  return from_host && udp && it.source_port == dhcp_server && it.destination_port == dhcp_client;
}

acl_verdict verdict_of(const acl_setup& setup, acl_direction direction, const packet& it) {
  if (is_baseline(setup, it)) return {.direction = direction, .baseline = true};
  acl_verdict out{.direction = direction, .port = port_with(setup, direction == egress ? it.source : it.destination)};
  auto& policy = out.port ? out.port->policy : setup.policy;
  for (auto& name : policy.acls) {
    auto& rules = setup.acls.at(name)[direction];
    for (uint32_t i = 0; i < rules.size(); ++i)
      if (rule_matches(rules[i], it)) out.matches.push_back({name, i, rules[i].action});
  }
  std::ranges::stable_sort(out.matches, {}, &acl_verdict::match::action);
  out.action = out.matches.empty() ? policy.defaults[direction].action : out.matches.front().action;
  return out;
}

} // namespace

std::vector<acl_verdict> evaluate(const acl_setup& setup, const packet& first, lan_ends lan) {
  std::vector<acl_verdict> out;
  if (is_of_nic(setup, first.source) && !lan.source) out.push_back(verdict_of(setup, egress, first));
  bool is_bridged_to_lan = lan.destination && is_of_nic(setup, first.source);
  if (is_of_nic(setup, first.destination) && !is_bridged_to_lan) out.push_back(verdict_of(setup, ingress, first));
  return out;
}

acl_action final_action(const std::vector<acl_verdict>& verdicts) {
  for (auto& verdict : verdicts)
    if (verdict.action != acl_action::allow) return verdict.action;
  return acl_action::allow;
}

} // namespace troupe
