#include "net/acl/evaluator.hpp"
#include "net/bridge/bridge.hpp"
#include "tests/net/playground.hpp"
#include "tests/support/catch.hpp"

#include <cstring>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <random>
#include <sys/ioctl.h>

using namespace troupe;
using namespace troupe::test;

namespace {

const std::string bridge = "trnacl", bridge_mac{"\x02\0\0\0\0\x09", 6};

/// One place that sends and receives packets: a NIC on the bridge, a machine outside, or the host itself.
struct endpoint {
  std::string link; // empty: the host
  std::array<std::string, 2> addresses;
  unique_fd tap = {};
  std::string mac = bridge_mac;

  bool is_nic() const { return link.starts_with("nic"); }
};

std::string mac_text(const std::string& mac) { return "02:00:00:00:00:0" + std::to_string(mac[5]); }

std::vector<std::string> drain(int descriptor) {
  std::vector<std::string> out;
  char block[2048];
  for (ssize_t got; (got = ::read(descriptor, block, sizeof block)) > 0;) out.emplace_back(block, got);
  return out;
}

/// A bridge with three NICs and an uplink, all of them taps. The kernel has decided about a packet when `write`
/// returns.
class test_network {
public:
  std::vector<endpoint> ends;

  test_network() {
    enter_own_network();
    ends.push_back({"", {"10.190.40.1", "fd42:190:40::1"}});
    for (std::string n : {"2", "3", "4"}) ends.push_back({"nic" + n, {"10.190.40." + n, "fd42:190:40::" + n}});
    ends.push_back({"outside", {"192.0.2.7", "2001:db8::7"}});
    plan_ = plan_bridge(bridge, {{"ipv4.address", "10.190.40.1/24"},
                                 {"ipv6.address", "fd42:190:40::1/64"},
                                 {"bridge.hwaddr", mac_text(bridge_mac)}})
                .value();
    network_setup filtering{.acls = {.policy = {.defaults = {{{acl_action::drop}, {}}}}}};
    REQUIRE(apply_bridge(plan_, filtering));
    for (size_t i = 1; i < ends.size(); ++i) connect(ends[i], static_cast<char>(i));
    // Each packet is the first of its connection, and each rejection is answered.
    for (auto* name : {"udp_timeout", "icmp_timeout", "icmpv6_timeout", "tcp_timeout_syn_sent", "tcp_timeout_close"})
      set(std::string{"netfilter/nf_conntrack_"} + name, "0");
    set("ipv4/icmp_ratemask", "0");
    set("ipv6/icmp/ratemask", "\n");
  }
  ~test_network() {
    CHECK(apply_firewall(bridge, {}));
    CHECK(remove_bridge(bridge));
    for (auto& [path, value] : restored_) write_file(path, value);
  }

  void enforce(const acl_setup& acls) const {
    REQUIRE(apply_firewall(bridge, bridge_firewall(plan_, {.acls = acls}).value()));
  }

  /// `reject` if the sender's tap gets an answer although the packet has not arrived.
  acl_action send(const endpoint& from, const endpoint& to, const packet& it) const {
    int family = it.source.family;
    unique_fd host{::socket(family, SOCK_RAW | SOCK_NONBLOCK, from.link.empty() ? int{IPPROTO_RAW} : it.protocol)};
    for (auto& one : ends) drain(one.tap.get());
    auto bytes = packet_bytes(it);
    if (from.link.empty()) {
      sockaddr_in v4{.sin_family = AF_INET};
      sockaddr_in6 v6{.sin6_family = AF_INET6};
      std::memcpy(&v4.sin_addr, it.destination.bytes.data(), sizeof v4.sin_addr);
      std::memcpy(&v6.sin6_addr, it.destination.bytes.data(), sizeof v6.sin6_addr);
      ::sendto(host.get(), bytes.data(), bytes.size(), 0,
               family == AF_INET ? reinterpret_cast<sockaddr*>(&v4) : reinterpret_cast<sockaddr*>(&v6),
               family == AF_INET ? sizeof v4 : sizeof v6);
    } else {
      auto frame = (from.is_nic() && to.is_nic() ? to.mac : bridge_mac) + from.mac +
                   (family == AF_INET ? std::string{"\x08\0", 2} : "\x86\xdd") + bytes;
      REQUIRE(::write(from.tap.get(), frame.data(), frame.size()) == std::ssize(frame));
    }
    if (to.link.empty() ? !drain(host.get()).empty() : has_packet_for(to, it.destination)) return acl_action::allow;
    return has_packet_for(from, it.source) ? acl_action::reject : acl_action::drop;
  }

private:
  static bool has_packet_for(const endpoint& at, const cidr& address) {
    return std::ranges::any_of(drain(at.tap.get()), [&](auto& frame) {
      auto found = parse_packet(std::string_view{frame}.substr(14));
      return found && found->destination.bytes == address.bytes;
    });
  }

  void set(const std::string& name, const std::string& value) {
    auto path = "/proc/sys/net/" + name;
    restored_[path] = read_file(path);
    write_file(path, value);
  }

  static void connect(endpoint& end, char number) {
    end.tap = unique_fd{::open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC)};
    ifreq request{};
    end.link.copy(request.ifr_name, IFNAMSIZ - 1);
    request.ifr_flags = IFF_TAP | IFF_NO_PI;
    REQUIRE(::ioctl(end.tap.get(), TUNSETIFF, &request) == 0);
    end.mac[5] = number;
    ip("link set " + end.link + " txqueuelen 100 " +
       (end.is_nic() ? "master " + bridge : "address " + mac_text(bridge_mac)) + " up");
    if (!end.is_nic()) {
      ip("address add 192.0.2.1/24 dev outside");
      ip("address add 2001:db8::1/64 dev outside nodad");
    }
    for (auto& address : end.addresses)
      ip("neighbor add " + address + " lladdr " + mac_text(end.mac) + " dev " + (end.is_nic() ? bridge : end.link));
  }

  bridge_plan plan_;
  std::map<std::string, std::string> restored_;
};

/// The values come from small domains, so that rules often match and overlap.
struct generator {
  std::mt19937 random;
  const std::vector<endpoint>& ends;
  acl_subject sets = {};

  size_t below(size_t limit) { return random() % limit; }
  template <class T>
  T pick(std::initializer_list<T> values) {
    return values.begin()[below(values.size())];
  }
  acl_action action() { return pick({acl_action::drop, acl_action::reject, acl_action::allow, acl_action::allow}); }
  uint16_t port() { return pick<uint16_t>({1, 53, 67, 68, 79, 80, 81, 443, 546, 547, 65535}); }
  uint8_t icmp_type(bool v4) { return v4 ? pick<uint8_t>({0, 8, 8, 13}) : pick<uint8_t>({128, 128, 129, 133, 134}); }

  address_list addresses() {
    std::vector<std::string> texts;
    for (auto left = below(4); left > 0; --left)
      texts.push_back(
          below(2) == 0
              ? ends[below(ends.size())].addresses[below(2)]
              : pick<std::string>({"0.0.0.0/0", "::/0", "10.190.40.0/30", "10.190.40.3-10.190.40.200", "192.0.2.0/24",
                                   "fd42:190:40::/126", "fd42:190:40::2-fd42:190:40::3", "2001:db8::/32"}));
    return address_list_of(texts);
  }

  // The sets keep their names from one setup to the next, so their elements are changed in place.
  acl_subject subject() {
    acl_subject out;
    for (const auto& set : sets)
      if (below(4) == 0) out.push_back(set);
    if (below(2) == 0) out.push_back(std::make_shared<address_group>(address_group{"", addresses()}));
    return out;
  }

  port_list ports() {
    port_list out;
    for (auto left = below(3); left > 0; --left) {
      auto one = port(), other = below(2) == 0 ? one : port();
      out.push_back({std::min(one, other), std::max(one, other)});
    }
    return out;
  }

  acl_rule rule() {
    acl_rule out{action(),  below(8) != 0, false,
                 subject(), subject(),     pick<uint8_t>({0, IPPROTO_TCP, IPPROTO_UDP, IPPROTO_ICMP, IPPROTO_ICMPV6})};
    if (out.protocol == IPPROTO_TCP || out.protocol == IPPROTO_UDP) {
      out.source_ports = ports();
      out.destination_ports = ports();
    } else if (out.protocol != 0) {
      if (below(2) == 0) out.icmp_type = icmp_type(out.protocol == IPPROTO_ICMP);
      if (below(3) == 0) out.icmp_code = below(2);
    }
    return out;
  }

  acl_policy policy() {
    acl_policy out{.defaults = {{{action()}, {action()}}}};
    for (auto* name : {"a", "b", "c"})
      if (below(2) == 0) out.acls.emplace_back(name);
    return out;
  }

  acl_setup setup() {
    for (const auto* name : {"$one", "$two", "three"})
      sets.push_back(std::make_shared<address_group>(address_group{name, addresses()}));
    acl_setup out{.policy = policy(),
                  .inside = address_list_of({"10.190.40.0/24", "fd42:190:40::/64"}),
                  .host = address_list_of({"10.190.40.1", "fd42:190:40::1"})};
    for (auto* name : {"a", "b", "c"})
      for (auto& rules : out.acls[name])
        std::generate_n(std::back_inserter(rules), below(below(10) == 0 ? 40 : 6), [&] { return rule(); });
    for (auto& end : ends)
      if (end.is_nic() && below(3) == 0)
        out.ports.push_back({end.link, end.link, address_list_of({end.addresses[0], end.addresses[1]}), policy()});
    return out;
  }

  packet between(const endpoint& from, const endpoint& to) {
    auto family = below(2);
    packet out{*parse_ip(from.addresses[family]), *parse_ip(to.addresses[family]),
               pick<uint8_t>({IPPROTO_TCP, IPPROTO_UDP,
                              static_cast<uint8_t>(family == 0 ? int{IPPROTO_ICMP} : int{IPPROTO_ICMPV6})})};
    if (out.has_ports()) {
      out.source_port = port();
      out.destination_port = port();
    } else {
      out.icmp_type = icmp_type(family == 0);
      out.icmp_code = below(2);
    }
    return out;
  }
};

unsigned long from_environment(const char* name, unsigned long fallback) {
  auto* given = std::getenv(name);
  return given ? std::stoul(given) : fallback;
}

} // namespace

TEST_CASE("nftables agrees with the ACL evaluator") {
  constexpr int packets_per_setup = 20;
  test_network network;
  auto first = from_environment("TROUPE_SEED", 1), rounds = from_environment("TROUPE_ROUNDS", 200);
  std::map<acl_action, int> seen;
  for (auto seed = first; seed < first + rounds; ++seed) {
    generator make{std::mt19937{seed}, network.ends};
    auto setup = make.setup();
    network.enforce(setup);
    // A small change is written differently from a new table.
    for (auto& rules : setup.acls["a"])
      if (!rules.empty()) rules[make.below(rules.size())].action = make.action();
    if (make.below(2) == 0) setup.policy = make.policy();
    network.enforce(setup);
    for (int sent = 0; sent < packets_per_setup;) {
      auto &from = network.ends[make.below(network.ends.size())], &to = network.ends[make.below(network.ends.size())];
      if (&from == &to || (!from.is_nic() && !to.is_nic())) continue;
      auto it = make.between(from, to);
      auto expected = final_action(evaluate(setup, it));
      ++seen[expected];
      ++sent;
      if (expected == acl_action::reject && from.link.empty()) expected = acl_action::drop; // the host has no tap
      INFO("TROUPE_SEED=" << seed << ": " << protocol_text(it.protocol) << ' ' << ip_text(it.source) << ' '
                          << it.source_port << " > " << ip_text(it.destination) << ' ' << it.destination_port
                          << ", type " << int{it.icmp_type});
      auto found = network.send(from, to, it);
      if (found != expected) FAIL(word_of(found) << " instead of " << word_of(expected) << '\n' << ruleset());
    }
  }
  CHECK(seen.size() == 3);
}
