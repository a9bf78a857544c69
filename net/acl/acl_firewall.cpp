#include "net/acl/acl_firewall.hpp"

#include "net/acl/evaluator.hpp"
#include "net/firewall/nft.hpp"
#include "net/firewall/nft_text.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <set>

namespace troupe {
namespace {

// A packet has it from the port of a NIC with its own policy until the first chain of the family inet.
constexpr uint32_t own_port_mark = 0x175, lan_to_lan_mark = 0x178;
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
  acl_writer(const acl_setup& setup, const acl_bridge& bridge)
      : setup_{setup}, bridge_{bridge}, in_{"iifname " + nft_quoted(bridge.name) + ' '}, out_{"oifname " +
                                                                                              nft_quoted(bridge.name) +
                                                                                              ' '} {}

  std::string write() {
    nft_rules rejection;
    rejection.add(in_ + "ct status dnat reject"); // the kernel would not translate a bridged reset back
    rejection.add("meta l4proto tcp reject with tcp reset");
    rejection.add("reject");
    chains_ = plain_chain("acl_reject", rejection);
    for (auto direction : {egress, ingress}) add_dispatch(direction);
    add_hooks();
    add_source_guard();
    if (!bridge_.overlay.empty()) add_relay();
    return sets_ + chains_;
  }

private:
  // The sets or the one element with the addresses of that family. A hash set loads several times faster than one of
  // intervals, so the single addresses of an address set have their own.
  const std::vector<std::string>& operands_of(const address_group& part, int family) {
    auto [at, is_new] = operands_.try_emplace({&part, family});
    if (!is_new) return at->second;
    std::vector<std::string> singles, ranges;
    for (auto& element : nft_elements(part.addresses, family))
      (part.is_address_set() && element.find('-') == std::string::npos ? singles : ranges)
          .push_back(std::move(element));
    if (part.name.empty() && ranges.size() <= 1) return at->second = ranges;
    auto stem = nft_family(family) + '.' +
                (part.is_address_set() ? "set." + part.name.substr(1)
                                       : sha256_hex(part.name.empty() ? joined(ranges, ",") : part.name).substr(0, 24));
    for (const auto* elements : {&singles, &ranges}) {
      if (elements->empty()) continue;
      auto name = stem + (elements == &ranges ? ".ranges" : "");
      if (written_.insert(name).second) sets_ += named_set(name, family, elements == &ranges, *elements);
      at->second.push_back('@' + name);
    }
    return at->second;
  }

  // A packet is in the subject if it fits one of these.
  std::vector<std::string> matches_of(const acl_subject& subject, int family, const char* field) {
    if (subject.empty()) return {""};
    std::vector<std::string> out;
    for (const auto& part : subject)
      for (const auto& operand : operands_of(*part, family)) out.push_back(nft_family(family) + field + operand + ' ');
    return out;
  }

  // With several sources and destinations, the latter get the chain `helper`, so that the lines do not multiply.
  void add_rule(nft_rules& to, const acl_rule& rule, const std::string& origin, const std::string& helper) {
    auto transport = transport_match(rule);
    if (rule.source.empty() && rule.destination.empty())
      return add_verdict(to, transport, rule.action, rule.logged, origin);
    for (int family : both_families) {
      if (rule.protocol == (family == AF_INET ? int{IPPROTO_ICMPV6} : int{IPPROTO_ICMP})) continue;
      auto sources = matches_of(rule.source, family, " saddr "),
           destinations = matches_of(rule.destination, family, " daddr ");
      if (sources.size() <= 1 || destinations.size() <= 1) {
        for (const auto& source : sources)
          for (const auto& destination : destinations)
            add_verdict(to, transport + source + destination, rule.action, rule.logged, origin);
        continue;
      }
      nft_rules lines;
      for (const auto& destination : destinations)
        add_verdict(lines, transport + destination, rule.action, rule.logged, origin);
      chains_ += plain_chain(helper + nft_family(family), lines);
      for (const auto& source : sources) to.add(source + "jump " + helper + nft_family(family));
    }
  }

  void add_verdict(nft_rules& to, const std::string& match, acl_action action, bool logged,
                   const std::string& origin) const {
    constexpr const char* verdicts[] = {"drop", "goto acl_reject", "accept"};
    if (logged && bridge_.log_group != 0)
      to.add(match + "limit rate 10/second burst 20 packets log group " + std::to_string(bridge_.log_group) +
             " prefix \"" + origin + '/' + word_of(action) + '"');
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
        if (applies(rules[i]))
          add_rule(lines, rules[i], acl + '/' + word_of(direction) + '/' + std::to_string(i),
                   name + '.' + std::to_string(i));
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
    if (direction == ingress && !bridge_.overlay.empty() && !setup_.relays.empty())
      lines.add("iifname " + nft_quoted(bridge_.overlay) + " ip saddr " +
                nft_set(nft_elements(setup_.relays, AF_INET)) + " accept");
    for (auto& port : setup_.ports)
      for (int family : both_families)
        if (!port.host_name.empty() || direction == ingress)
          for (auto& element : nft_elements(port.addresses, family))
            lines.add(nft_family(family) + (direction == egress ? " saddr " : " daddr ") + element + " goto " +
                      policy_chain(port.policy, direction));
    lines.add("goto " + policy_chain(setup_.policy, direction));
    chains_ += plain_chain("acl_" + word_of(direction), lines);
  }

  // See lan_port_rules. The mark of a connection also keeps it from being ended after a change of the rules.
  void add_lan_exception(nft_rules& to, acl_direction direction) const {
    auto mark = std::to_string(direction == egress ? from_lan_mark : to_lan_mark);
    auto match = (direction == egress ? in_ : out_) + "meta mark " + mark;
    to.add(match + " ct state new ct mark 0 ct mark set " + mark);
    to.add(match + " meta mark set 0 accept");
    if (direction == egress)
      to.add(in_ + "meta mark " + std::to_string(lan_to_lan_mark) + " meta mark set " + std::to_string(to_lan_mark) +
             " accept");
  }

  // A forward hides its client from a target on another member. So this member applies the target's ingress rules, and
  // then sends from an address that the other one lets pass.
  void add_relay() {
    auto overlay = "oifname " + nft_quoted(bridge_.overlay), relay = ip_text(bridge_.relay);
    nft_rules translate, guard;
    for (const auto& match : {std::string{" ct status dnat"}, " meta mark " + std::to_string(probe_mark)})
      translate.add(overlay + match + " snat ip to " + relay);
    guard.add(overlay + " ip saddr & 0.0.0.255 == 0.0.0.0 ip saddr " + nft_set(nft_elements(setup_.inside, AF_INET)) +
              " drop");
    chains_ += base_chain("acl_relay", "nat hook postrouting priority 97", translate) +
               base_chain("acl_relay_guard", "filter hook forward priority -4", guard);
  }

  // `on_link`: matches the packets that stay on the bridge.
  void add_hook(const char* name, const char* hook, const std::string& match, const std::string& on_link,
                const std::vector<std::string>& more_baseline, acl_direction direction) {
    nft_rules lines;
    if (!bridge_.lan_ports.empty()) add_lan_exception(lines, direction);
    lines.add("ct state established,related accept");
    lines.add(on_link + baseline_icmp6() + " accept");
    lines.add(on_link + "meta l4proto igmp accept");
    for (auto& baseline : more_baseline) lines.add(on_link + baseline + " accept");
    lines.add(match + "goto acl_" + word_of(direction));
    if (direction == ingress && !bridge_.overlay.empty())
      lines.add("oifname " + nft_quoted(bridge_.overlay) + " ct status dnat goto acl_ingress");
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
  const acl_bridge& bridge_;
  std::string in_, out_;
  std::string sets_, chains_;
  std::map<std::pair<const address_group*, int>, std::vector<std::string>> operands_;
  std::vector<acl_policy> policies_;
  std::set<std::string> written_; // chains and sets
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

// The family inet cannot see the ports of a bridge, so marks say which packets come from a LAN or go to one.
std::string lan_port_rules(std::vector<std::string> ports) {
  if (ports.empty()) return {};
  for (auto& port : ports) port = nft_quoted(port);
  auto in = "iifname " + nft_set(ports), out = "oifname " + nft_set(ports);
  auto mark = [](uint32_t value) { return " ether type { ip, ip6 } meta mark set " + std::to_string(value); };
  nft_rules from, to;
  from.add(in + mark(from_lan_mark));
  to.add(out + mark(to_lan_mark));
  to.add(in + ' ' + out + mark(lan_to_lan_mark));
  return base_chain("acl_from_lan", "filter hook prerouting priority -200", from) +
         base_chain("acl_to_lan", "filter hook forward priority -200", to);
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

firewall_table acl_firewall(const acl_setup& setup, const acl_bridge& bridge) {
  if (!setup.filters()) return {};
  return {acl_writer{setup, bridge}.write(), port_frame_rules(setup) + lan_port_rules(bridge.lan_ports) +
                                                 (can_filter_frames() ? other_frames_chain(bridge.name) : "")};
}

std::optional<acl_hit> parse_log_prefix(std::string_view prefix) {
  auto parts = split(prefix, '/');
  if (parts.size() != 4) return std::nullopt;
  return acl_hit{std::string{parts[0]}, std::string{parts[1]}, std::string{parts[2]}, std::string{parts[3]}};
}

} // namespace troupe
