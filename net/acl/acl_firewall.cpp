#include "net/acl/acl_firewall.hpp"

#include "net/acl/evaluator.hpp"
#include "net/firewall/nft.hpp"
#include "net/firewall/nft_text.hpp"
#include "runtime/base/text.hpp"

#include <set>

namespace troupe {
namespace {

// A packet has it from the port of a NIC with its own policy until the first chain of the family inet.
constexpr uint32_t own_port_mark = 0x175;
constexpr int both_families[] = {AF_INET, AF_INET6};

std::string baseline_icmp6() {
  std::vector<std::string> types;
  for (auto type : baseline_icmp6_types) types.push_back(std::to_string(type));
  return "icmpv6 type " + nft_set(types);
}

std::string transport_match(const acl_rule& rule) {
  if (rule.protocol == 0) return {};
  auto name = rule.protocol == IPPROTO_ICMP     ? "icmp"
              : rule.protocol == IPPROTO_ICMPV6 ? "icmpv6"
                                                : protocol_text(rule.protocol);
  auto out = "meta l4proto " + std::to_string(rule.protocol) + ' ';
  if (!rule.source_ports.empty()) out += name + " sport " + nft_ports(rule.source_ports) + ' ';
  if (!rule.destination_ports.empty()) out += name + " dport " + nft_ports(rule.destination_ports) + ' ';
  if (rule.icmp_type) out += name + " type " + std::to_string(*rule.icmp_type) + ' ';
  if (rule.icmp_code) out += name + " code " + std::to_string(*rule.icmp_code) + ' ';
  return out;
}

class acl_writer {
public:
  acl_writer(const acl_setup& setup, const std::string& bridge, uint16_t log_group)
      : setup_{setup}, in_{"iifname " + nft_quoted(bridge) + ' '}, out_{"oifname " + nft_quoted(bridge) + ' '},
        log_group_{log_group} {}

  std::string write() {
    chains_ = plain_chain("acl_reject", {"    meta l4proto tcp reject with tcp reset\n    reject\n"});
    for (auto direction : {egress, ingress}) add_dispatch(direction);
    add_hooks();
    add_source_guard();
    return sets_ + chains_;
  }

private:
  // Empty if the list has no address of that family.
  std::string addresses(const address_list& list, int family) {
    auto [at, is_new] = operands_.try_emplace({&list, family});
    if (!is_new) return at->second;
    auto elements = nft_elements(list, family);
    if (elements.size() <= 1) return at->second = nft_set(elements);
    auto name = "addresses" + std::to_string(operands_.size());
    sets_ += "  set " + name + " {\n    type " + (family == AF_INET ? "ipv4_addr" : "ipv6_addr") +
             "\n    flags interval\n    elements = " + nft_set(elements) + "\n  }\n";
    return at->second = '@' + name;
  }

  // One for each family whose packets the rule can match.
  std::vector<std::string> matches_of(const acl_rule& rule) {
    auto transport = transport_match(rule);
    if (!rule.source && !rule.destination) return {transport};
    std::vector<std::string> out;
    for (int family : both_families) {
      if (rule.protocol == (family == AF_INET ? int{IPPROTO_ICMPV6} : int{IPPROTO_ICMP})) continue;
      std::string match;
      auto add = [&](const subject_ptr& list, const char* field) {
        auto operand = list ? addresses(*list, family) : "";
        if (!operand.empty()) match += nft_family(family) + field + operand + ' ';
        return !list || !operand.empty();
      };
      if (add(rule.source, " saddr ") && add(rule.destination, " daddr ")) out.push_back(match + transport);
    }
    return out;
  }

  void add_verdict(nft_rules& to, const std::string& match, acl_action action, bool logged,
                   const std::string& origin) const {
    constexpr const char* verdicts[] = {"drop", "goto acl_reject", "accept"};
    if (logged && log_group_ != 0)
      to.add(match + "limit rate 10/second burst 20 packets log group " + std::to_string(log_group_) + " prefix \"" +
             origin + '/' + word_of(action) + '"');
    to.add(match + verdicts[static_cast<size_t>(action)]);
  }

  // The chains with the ACL's rules of one action, which all policies share. They are short, so that a change of one
  // rule writes little.
  void add_rule_jumps(nft_rules& to, const std::string& acl, acl_direction direction, acl_action action) {
    constexpr size_t rules_per_chain = 16;
    auto& rules = setup_.acls.at(acl)[direction];
    auto applies = [&](const acl_rule& rule) { return rule.enabled && rule.action == action; };
    for (size_t first = 0; first < rules.size(); first += rules_per_chain) {
      auto name = "acl." + acl + '.' + word_of(direction) + '.' + word_of(action) + '.' + std::to_string(first);
      nft_rules lines;
      for (auto i = first; !written_.contains(name) && i < std::min(first + rules_per_chain, rules.size()); ++i)
        for (auto& match : applies(rules[i]) ? matches_of(rules[i]) : std::vector<std::string>{})
          add_verdict(lines, match, action, rules[i].logged, acl + '/' + word_of(direction) + '/' + std::to_string(i));
      if (!lines.text.empty() && written_.insert(name).second) chains_ += plain_chain(name, lines);
      if (written_.contains(name)) to.add("jump " + name);
    }
  }

  std::string policy_chain(const acl_policy& policy, acl_direction direction) {
    auto number = std::ranges::find(policies_, policy) - policies_.begin();
    if (number == std::ssize(policies_)) policies_.push_back(policy);
    auto name = "policy" + std::to_string(number) + '_' + word_of(direction);
    if (!written_.insert(name).second) return name;
    nft_rules lines;
    for (auto action : {acl_action::drop, acl_action::reject, acl_action::allow})
      for (auto& acl : policy.acls) add_rule_jumps(lines, acl, direction, action);
    auto fallback = policy.defaults[direction];
    add_verdict(lines, "", fallback.action, fallback.logged, '/' + word_of(direction) + '/');
    chains_ += plain_chain(name, lines);
    return name;
  }

  void add_dispatch(acl_direction direction) {
    nft_rules lines;
    lines.add("meta mark " + std::to_string(probe_mark) + " accept");
    for (auto& port : setup_.ports)
      for (int family : both_families)
        if (!port.host_name.empty())
          for (auto& element : nft_elements(port.addresses, family))
            lines.add(nft_family(family) + (direction == egress ? " saddr " : " daddr ") + element + " goto " +
                      policy_chain(port.policy, direction));
    lines.add("goto " + policy_chain(setup_.policy, direction));
    chains_ += plain_chain("acl_" + word_of(direction), lines);
  }

  // `on_link`: matches the packets that stay on the bridge.
  void add_hook(const char* name, const char* hook, const std::string& match, const std::string& on_link,
                const std::vector<std::string>& more_baseline, acl_direction direction) {
    nft_rules lines;
    lines.add("ct state established,related accept");
    lines.add(on_link + baseline_icmp6() + " accept");
    lines.add(on_link + "meta l4proto igmp accept");
    for (auto& baseline : more_baseline) lines.add(on_link + baseline + " accept");
    lines.add(match + "goto acl_" + word_of(direction));
    chains_ += base_chain(name, std::string{"filter hook "} + hook, lines);
  }

  // A packet between two NICs passes both forward chains.
  void add_hooks() {
    std::vector<std::string> to_host{"meta nfproto ipv4 udp dport 67", "meta nfproto ipv6 udp dport 547"};
    for (int family : both_families)
      for (auto& address : nft_elements(setup_.host, family))
        for (auto* protocol : {" udp", " tcp"})
          to_host.push_back(nft_family(family) + " daddr " + address + protocol + " dport 53");
    for (auto* protocol : {" udp", " tcp"}) // routers announce their link-local address as the DNS server
      to_host.push_back(std::string{"ip6 daddr fe80::/10"} + protocol + " dport 53");
    add_hook("acl_to_host", "input priority -2", in_, in_, to_host, egress);
    add_hook("acl_from_nic", "forward priority -2", in_, in_ + out_, {}, egress);
    add_hook("acl_to_nic", "forward priority -1", out_, in_ + out_, {}, ingress);
    add_hook("acl_from_host", "output priority -2", out_, out_,
             {"icmp type { 3, 11, 12 }", "icmpv6 type { 1-4, nd-router-advert }",
              "meta nfproto ipv4 udp sport 67 udp dport 68", "meta nfproto ipv6 udp sport 547 udp dport 546"},
             ingress);
  }

  // No other NIC gets the policy of a port by sending from its address.
  void add_source_guard() {
    nft_rules lines;
    for (auto& port : setup_.ports)
      for (int family : both_families)
        if (!port.host_name.empty())
          for (auto& element : nft_elements(port.addresses, family))
            lines.add(nft_family(family) + " saddr " + element + " drop");
    if (lines.text.empty()) return;
    nft_rules hook;
    hook.add(in_ + "meta mark " + std::to_string(own_port_mark) + " meta mark set 0 accept");
    hook.add(in_ + "goto acl_port_addresses");
    chains_ += plain_chain("acl_port_addresses", lines) +
               base_chain("acl_guard", "filter hook prerouting priority -310", hook);
  }

  const acl_setup& setup_;
  std::string in_, out_;
  uint16_t log_group_;
  std::string sets_, chains_;
  std::map<std::pair<const address_list*, int>, std::string> operands_;
  std::vector<acl_policy> policies_;
  std::set<std::string> written_; // chains
};

// The ingress policy of a port is found by the destination address, so the port must receive no other packets.
std::string port_frame_rules(const acl_setup& setup) {
  std::vector<std::string> ports;
  nft_rules receive;
  for (auto& port : setup.ports) {
    if (port.host_name.empty()) continue;
    ports.push_back(nft_quoted(port.host_name));
    for (int family : both_families)
      for (auto& element : nft_elements(port.addresses, family))
        receive.add("oifname " + ports.back() + ' ' + nft_family(family) + " daddr " + element + " accept");
  }
  if (ports.empty()) return {};
  for (auto& baseline :
       std::vector<std::string>{"ether type arp", "ip protocol igmp", baseline_icmp6(), "icmpv6 type nd-router-advert",
                                "ip daddr 255.255.255.255 udp sport 67 udp dport 68"})
    receive.add(baseline + " accept");
  receive.add("drop");
  nft_rules from, to;
  from.add("iifname " + nft_set(ports) + " ether type { ip, ip6 } meta mark set " + std::to_string(own_port_mark));
  to.add("oifname " + nft_set(ports) + " goto acl_port_receives");
  return plain_chain("acl_port_receives", receive) +
         base_chain("acl_from_port", "filter hook prerouting priority -200", from) +
         base_chain("acl_to_port", "filter hook postrouting priority -200", to);
}

// br_netfilter does not see an IP packet behind a VLAN tag.
std::string other_frames_chain(const std::string& bridge) {
  nft_rules lines;
  lines.add("meta ibrname " + nft_quoted(bridge) + " ether type != { arp, ip, ip6 } drop");
  return base_chain("acl_frames", "filter hook forward priority -200", lines);
}

} // namespace

bool can_filter_frames() {
  static const bool can = nft_accepts("table bridge troupe-check {\n" + other_frames_chain("none") + "}\n");
  return can;
}

firewall_table acl_firewall(const acl_setup& setup, const std::string& bridge, uint16_t log_group) {
  if (!setup.filters()) return {};
  return {acl_writer{setup, bridge, log_group}.write(),
          port_frame_rules(setup) + (can_filter_frames() ? other_frames_chain(bridge) : "")};
}

std::optional<acl_hit> parse_log_prefix(std::string_view prefix) {
  auto parts = split(prefix, '/');
  if (parts.size() != 4) return std::nullopt;
  return acl_hit{std::string{parts[0]}, std::string{parts[1]}, std::string{parts[2]}, std::string{parts[3]}};
}

} // namespace troupe
