#include "net/doctor/foreign_firewall.hpp"

#include "messages/try.hpp"
#include "net/bridge/fan.hpp"
#include "net/doctor/probe.hpp"
#include "net/firewall/nft.hpp"
#include "net/firewall/ruleset.hpp"
#include "net/links.hpp"
#include "net/routes.hpp"
#include "net/sysctl.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <cstring>
#include <linux/netfilter.h>

namespace troupe {
namespace {

// Commands separated by "|". In them, @ is the interface, and # is iptables or ip6tables.
struct firewall_product {
  std::string_view name, sign; // the sign is in the list of its chains
  std::string_view input, forward, overlay;
};
constexpr firewall_product firewall_products[] = {
    {"firewalld", "table inet firewalld",
     "firewall-cmd --permanent --zone=trusted --change-interface=@|firewall-cmd --reload",
     "firewall-cmd --permanent --zone=trusted --change-interface=@|firewall-cmd --reload",
     "firewall-cmd --permanent --add-port=8472/udp"},
    {"ufw", "-user-forward", "ufw allow in on @", "ufw route allow in on @|ufw route allow out on @",
     "ufw allow 8472/udp"},
    {"Docker", "chain DOCKER-USER", "", "# -I DOCKER-USER -i @ -j ACCEPT|# -I DOCKER-USER -o @ -j ACCEPT", ""},
};

struct foreign_firewalls {
  std::vector<hooked_chain> chains;
  bool legacy = false; // iptables-legacy, whose rules nftables does not show

  bool any() const { return legacy || !chains.empty(); }
};

outcome<foreign_firewalls> find_foreign_firewalls() {
  foreign_firewalls out;
  out.chains = TRY(list_base_chains());
  std::erase_if(out.chains, [](auto& chain) { return is_troupe_table(chain.table); });
  for (auto* path : {"/proc/thread-self/net/ip_tables_names", "/proc/thread-self/net/ip6_tables_names"})
    out.legacy |= read_whole_file(path).value_or("").find("filter") != std::string::npos;
  return out;
}

// Names and commands, each once.
class remedy {
public:
  remedy(foreign_firewalls found, std::string link)
      : found_{std::move(found)}, link_{std::move(link)}, listing_{list_nft("list chains").value_or("")} {}

  void add(uint32_t hook, int family) {
    bool forwards = hook == NF_INET_FORWARD, is_known = false;
    for (auto& product : firewall_products)
      if (auto commands = forwards ? product.forward : product.input; !commands.empty() && is_active(product)) {
        add_commands(std::string{product.name}, commands, family);
        is_known = true;
      }
    if (is_known) return;
    add_chains(hook, family,
               forwards ? std::vector<std::string>{"iifname @", "oifname @"} : std::vector<std::string>{"iifname @"});
    if (found_.legacy)
      add_commands("iptables-legacy",
                   forwards ? "#-legacy -I FORWARD -i @ -j ACCEPT|#-legacy -I FORWARD -o @ -j ACCEPT"
                            : "#-legacy -I INPUT -i @ -j ACCEPT",
                   family);
  }

  void add_overlay() {
    for (auto& product : firewall_products)
      if (is_active(product)) add_commands(std::string{product.name}, product.overlay, AF_INET);
    if (commands.empty()) add_chains(NF_INET_LOCAL_IN, AF_INET, {"udp dport " + std::to_string(fan_port)});
  }

  std::vector<std::string> names, commands;

private:
  bool is_active(const firewall_product& product) const { return listing_.find(product.sign) != std::string::npos; }

  // Those that drop by default are the likely cause.
  void add_chains(uint32_t hook, int family, const std::vector<std::string>& matches) {
    auto chains = found_.chains;
    std::erase_if(chains, [&](auto& it) {
      return it.hook != hook || (it.family != "inet" && it.family != (family == AF_INET ? "ip" : "ip6"));
    });
    if (std::ranges::any_of(chains, &hooked_chain::drops)) std::erase_if(chains, [](auto& it) { return !it.drops; });
    for (auto& it : chains)
      for (auto& match : matches)
        if (auto place = it.family + ' ' + it.table + ' ' + it.name; is_plain(place))
          add_commands("chain " + place, "nft insert rule " + place + ' ' + match + " accept", family);
  }

  static bool is_plain(std::string_view text) {
    return std::ranges::all_of(
        text, [](unsigned char c) { return std::isalnum(c) != 0 || std::strchr(" -_.", c) != nullptr; });
  }

  void add_commands(const std::string& name, std::string_view patterns, int family) {
    if (std::ranges::count(names, name) == 0) names.push_back(name);
    for (auto pattern : split(patterns, '|')) {
      std::string command;
      for (char c : pattern)
        command += c == '@' ? link_ : c != '#' ? std::string{c} : family == AF_INET ? "iptables" : "ip6tables";
      if (std::ranges::count(commands, command) == 0) commands.push_back(command);
    }
  }

  foreign_firewalls found_;
  std::string link_, listing_;
};

// Beyond the default route, or else on any other link of the host.
std::optional<cidr> address_outside(nl_sock* socket, int family, const std::string& bridge) {
  if (link_towards(socket, remote_address(family)) != 0) return remote_address(family);
  std::optional<cidr> out;
  auto addresses = netlink::dump_addresses(socket);
  if (!addresses) return out;
  netlink::for_each<rtnl_addr>(*addresses, [&](rtnl_addr* entry) {
    auto own = netlink::from_nl(rtnl_addr_get_local(entry));
    if (out || !own || own->family != family || rtnl_addr_get_scope(entry) != RT_SCOPE_UNIVERSE ||
        own->prefix + 2 > own->width())
      return;
    auto link = netlink::link_at(socket, rtnl_addr_get_ifindex(entry));
    if (!link || bridge == rtnl_link_get_name(link.get()) || netlink::alias_of(link.get()) == network_mark) return;
    out = nth_address(*own, nth_address(*own, 1).bytes == own->bytes ? 2 : 1);
  });
  return out;
}

// The addresses of NICs with their own ACLs are refused from other ports.
cidr probe_source(const cidr& gateway, const acl_setup& acls) {
  for (int offset = -2;; --offset) {
    auto address = nth_address(gateway, offset);
    auto has_it = [&](auto& port) { return contains(port.addresses, address); };
    if (offset == -1024 || (address.bytes != gateway.bytes && std::ranges::none_of(acls.ports, has_it))) return address;
  }
}

outcome<std::vector<std::pair<std::string, probe>>> probes_of(const bridge_plan& plan, const acl_setup& acls) {
  constexpr uint16_t client_port = 49'999;
  auto socket = TRY(netlink::open_route_socket());
  std::vector<std::pair<std::string, probe>> out;
  if (!plan.ipv4.empty() && plan.ipv4_dhcp)
    out.push_back({"DHCP", {{*parse_ip("0.0.0.0"), *parse_ip("255.255.255.255"), IPPROTO_UDP, 68, 67}, false}});
  for (auto* address : {&plan.ipv4, &plan.ipv6}) {
    auto gateway = parse_cidr(*address);
    if (!gateway || gateway->prefix + 2 > gateway->width()) continue;
    bool v4 = gateway->family == AF_INET;
    auto source = probe_source(*gateway, acls);
    if (plan.dns_mode != "none")
      out.push_back({v4 ? "DNS" : "DNS over IPv6", {{source, *gateway, IPPROTO_UDP, client_port, 53}, false}});
    if (auto outside = address_outside(socket.get(), gateway->family, plan.name);
        outside && (v4 ? plan.ipv4_routing : plan.ipv6_routing))
      out.push_back(
          {v4 ? "IPv4 forwarding" : "IPv6 forwarding", {{source, *outside, IPPROTO_TCP, client_port, 443}, true}});
  }
  return out;
}

} // namespace

outcome<finding> check_foreign_firewalls(const bridge_plan& plan, const network_setup& setup) {
  auto found = TRY(find_foreign_firewalls());
  if (!found.any()) return finding{"foreign-firewall", finding::ok, "The host has no other firewall"};
  auto named = TRY(probes_of(plan, setup.acls));
  std::vector<probe> probes;
  probes.reserve(named.size());
  for (auto& [name, one] : named) probes.push_back(one);
  auto fates = probes.empty() ? std::vector<probe_fate>{} : TRY(send_probes(plan.name, probes));
  if (std::ranges::count(fates, probe_fate::passed) == std::ssize(fates))
    return finding{"foreign-firewall", finding::ok, "The host's other firewall rules let the instances' packets pass"};
  remedy fix{found, plan.name};
  std::vector<std::string> blocked;
  for (size_t i = 0; i < fates.size(); ++i) {
    if (fates[i] == probe_fate::passed) continue;
    blocked.push_back(named[i].first);
    uint32_t hook = fates[i] == probe_fate::lost ? NF_INET_PRE_ROUTING
                    : probes[i].forwarded        ? NF_INET_FORWARD
                                                 : NF_INET_LOCAL_IN;
    fix.add(hook, probes[i].sent.source.family);
  }
  auto who = fix.names.empty() ? "" : " (" + joined(fix.names, ", ") + ')';
  return finding{"foreign-firewall", finding::error,
                 "Another firewall of the host" + who + " blocks " + joined(blocked, ", ") + " for the instances on " +
                     plan.name,
                 fix.commands};
}

std::optional<finding> check_bridged_forwarding(const std::string& bridge) {
  auto found = find_foreign_firewalls();
  auto drops = [](auto& chain) { return chain.hook == NF_INET_FORWARD && chain.drops; };
  if (!found || read_net_sysctl("bridge/bridge-nf-call-iptables") != "1" || std::ranges::none_of(found->chains, drops))
    return std::nullopt;
  remedy fix{*found, bridge};
  fix.add(NF_INET_FORWARD, AF_INET);
  return finding{"foreign-firewall", finding::warning,
                 "br_netfilter sends the packets of " + bridge + " through a firewall that drops by default",
                 fix.commands};
}

std::vector<std::string> overlay_fixes(const std::string& fan_link) {
  remedy fix{find_foreign_firewalls().value_or(foreign_firewalls{}), fan_link};
  fix.add_overlay();
  fix.add(NF_INET_LOCAL_IN, AF_INET);
  return fix.commands;
}

} // namespace troupe
