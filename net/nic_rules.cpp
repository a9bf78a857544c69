#include "net/nic_rules.hpp"

#include "messages/try.hpp"
#include "net/cidr.hpp"
#include "net/eui64.hpp"
#include "net/firewall/nft_text.hpp"
#include "net/names.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <format>

namespace troupe {
namespace {

constexpr uint64_t drop_burst_min = 64 << 10; // bytes

/// The bytes that a neighbour advertisement may have there, as far as the subnet goes: the rest of the last one is
/// looked at by ranges.
std::string not_raw(const cidr& subnet) {
  auto first = network_of(subnet), last = nth_address(subnet, -1);
  auto hex = [&](const cidr& address) {
    std::string out = "0x";
    for (unsigned i = 0; i < (subnet.prefix + 7) / 8; ++i) out += std::format("{:02x}", address.bytes[i]);
    return out;
  };
  auto what = " @th,64," + std::to_string((subnet.prefix + 7) / 8 * 8) + " != ";
  return what + hex(first) + (subnet.prefix % 8 == 0 ? "" : "-" + hex(last));
}

outcome<std::vector<cidr>> parse_all(const std::vector<std::string>& allowed, int family) {
  std::vector<cidr> out;
  for (auto& text : allowed) {
    auto parsed = text.find('/') == text.npos ? parse_ip(text, family) : parse_cidr(text, family);
    if (!parsed) return fail(fault::invalid, "Malformed address: " + text);
    out.push_back(*parsed);
  }
  return out;
}

std::string match_text(const cidr& subnet) {
  return subnet.prefix == subnet.width() ? ip_text(subnet) : cidr_text(subnet);
}

/// None of them: one match for each, as subnets in a set must not overlap.
std::string none_of(const std::string& field, const std::vector<cidr>& allowed) {
  std::string out;
  for (auto& one : allowed) out += " " + field + " != " + match_text(one);
  return out;
}

outcome<void> add_ipv4(std::string& to, const std::string& in, const nic_rules& nic) {
  to += in + "ether type arp arp saddr ether != " + nic.hwaddr + " drop\n";
  auto allowed = TRY(parse_all(nic.ipv4, AF_INET));
  if (allowed.empty()) {
    to += in + "ether type arp drop\n" + in + "ether type ip drop\n";
    return {};
  }
  to += in + "ether type arp" + none_of("arp saddr ip", allowed) + " arp saddr ip != 0.0.0.0 drop\n";
  to += in + "ip saddr 0.0.0.0 ip daddr 255.255.255.255 udp dport 67 accept\n";
  to += in + "ether type ip" + none_of("ip saddr", allowed) + " drop\n";
  return {};
}

outcome<void> add_ipv6(std::string& to, const std::string& in, const nic_rules& nic) {
  to += in + "icmpv6 type nd-router-advert drop\n";
  auto allowed = TRY(parse_all(nic.ipv6, AF_INET6));
  if (allowed.empty()) {
    to += in + "ether type ip6 drop\n";
    return {};
  }
  allowed.push_back(link_local_address(nic.hwaddr));
  to += in + "ether type ip6" + none_of("ip6 saddr", allowed) + " ip6 saddr != :: drop\n";
  // What a neighbour advertisement is about stands behind eight bytes of its header.
  to += in + "icmpv6 type nd-neighbor-advert";
  for (auto& one : allowed) to += not_raw(one);
  to += " drop\n";
  return {};
}

struct texts {
  std::string bridge, inet, nat_in, nat_out, nat_after;
};

outcome<void> add_nic(texts& to, const nic_rules& nic) {
  if (!nic.any()) return {};
  if (!is_interface_name(nic.host_name) || !is_hwaddr(nic.hwaddr))
    return fail(fault::invalid, "The NIC's name or MAC address is malformed");
  auto in = "    iifname \"" + nic.host_name + "\" ";
  auto& rules = nic.bridged ? to.bridge : to.inet;
  if (nic.egress > 0) {
    auto bytes = std::max<uint64_t>(nic.egress / 8, 1);
    rules += in + "limit rate over " + std::to_string(bytes) + " bytes/second burst " +
             std::to_string(std::max(drop_burst_min, bytes / 10)) + " bytes drop\n";
  }
  if (nic.priority > 0)
    rules += std::format("{}meta priority set {:x}:{:x}\n", in, nic.priority >> 16, nic.priority & 0xffff);
  bool mac = nic.mac_filtering || nic.ipv4_filtering || nic.ipv6_filtering;
  if (mac) rules += in + "ether saddr != " + lower(nic.hwaddr) + " drop\n";
  outcome<void> done;
  // IPv6 first: who may not send IPv4 at all is asked last.
  if (nic.ipv6_filtering) done = add_ipv6(rules, in, nic);
  if (done && nic.ipv4_filtering) done = add_ipv4(rules, in, nic);
  // A tag before the IP header hides it from the rules above.
  if (nic.ipv4_filtering || nic.ipv6_filtering) rules += in + "ether type != { arp, ip, ip6 } drop\n";
  return done;
}

std::string with_port(const proxy_address& to, uint16_t port) {
  bool v6 = to.host.find(':') != to.host.npos;
  return (v6 ? "ip6 to [" + to.host + "]" : "ip to " + to.host) + ":" + std::to_string(port);
}

outcome<void> add_nat(texts& to, const nat_rule& nat) {
  bool v6 = nat.listen.host.find(':') != nat.listen.host.npos;
  if (nat.listen.is_unix() || nat.connect.is_unix() || v6 != (nat.connect.host.find(':') != nat.connect.host.npos))
    return fail(fault::invalid, "Both sides of \"nat\" must be addresses of one family");
  std::string family = v6 ? "ip6" : "ip", protocol = nat.listen.what == proxy_address::kind::tcp ? "tcp" : "udp";
  for (size_t i = 0; i < nat.listen.ports.size(); ++i) {
    auto port = nat.connect.ports.size() == 1 ? nat.connect.ports[0] : nat.connect.ports.at(i);
    auto any = nat.listen.host == "0.0.0.0" || nat.listen.host == "::";
    auto match = std::string{"    "} +
                 (any ? "fib daddr type local meta nfproto " + std::string{v6 ? "ipv6" : "ipv4"}
                      : family + " daddr " + nat.listen.host) +
                 " " + protocol + " dport " + std::to_string(nat.listen.ports[i]) + " dnat " +
                 with_port(nat.connect, port);
    to.nat_in += match + "\n";
    to.nat_out += match + "\n";
  }
  // From the instance to itself, and from the host's loopback: the answer must come back the same way.
  to.nat_after +=
      "    " + family + " saddr " + nat.connect.host + " " + family + " daddr " + nat.connect.host + " masquerade\n";
  return {};
}

} // namespace

outcome<firewall_table> instance_firewall(const std::vector<nic_rules>& nics, const std::vector<nat_rule>& nats) {
  texts all;
  for (auto& nic : nics) TRY(add_nic(all, nic));
  for (auto& nat : nats) TRY(add_nat(all, nat));
  return firewall_table{base_chain("from", "filter hook prerouting priority -300", {all.inet}) +
                            base_chain("natin", "nat hook prerouting priority -100", {all.nat_in}) +
                            base_chain("natout", "nat hook output priority -100", {all.nat_out}) +
                            base_chain("natafter", "nat hook postrouting priority 100", {all.nat_after}),
                        base_chain("from", "filter hook prerouting priority -300", {all.bridge})};
}

outcome<bool> apply_rules(const std::string& table, const std::vector<nic_rules>& nics,
                          const std::vector<nat_rule>& nats) {
  return apply_firewall(table, TRY(instance_firewall(nics, nats)));
}

} // namespace troupe
