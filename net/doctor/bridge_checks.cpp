#include "messages/unique_fd.hpp"
#include "net/bridge/dhcp.hpp"
#include "net/bridge/fan.hpp"
#include "net/bridge/port_holder.hpp"
#include "net/doctor/doctor.hpp"
#include "net/doctor/foreign_firewall.hpp"
#include "net/doctor/probe.hpp"
#include "net/firewall/ruleset.hpp"
#include "net/links.hpp"
#include "net/routes.hpp"
#include "net/socket_address.hpp"
#include "net/sysctl.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

bool is_private(const cidr& address) {
  static const auto all =
      address_list_of({"10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "240.0.0.0/4", "fc00::/7"});
  return contains(all, address);
}

bool is_dns_port_bound(const cidr& address) {
  unique_fd socket{::socket(address.family, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  ip_socket_address own{address, 53};
  return ::bind(socket.get(), own.raw(), own.size) != 0 && errno == EADDRINUSE;
}

struct bridge_doctor {
  const network_setup& setup;
  const bridge_plan& plan;
  nl_sock* socket;
  finding_list out = {};

  std::string set_command(const std::string& setting) const {
    return "troupe network set " + plan.name + ' ' + setting;
  }

  // False: the other checks make no sense.
  bool check_link() {
    auto link = get_link(plan.name);
    if (link && link->kind != "bridge")
      out.push_back({"bridge",
                     finding::error,
                     "Another interface has the name " + plan.name,
                     {"ip link set " + plan.name + " down name OTHER"}});
    else if (!link || !link->up)
      out.push_back({"bridge",
                     finding::error,
                     "The bridge " + plan.name + (link ? " is down" : " does not exist"),
                     {"lxc warning list"}});
    else
      out.push_back({"bridge", finding::ok, "The bridge " + plan.name + " is up"});
    bool is_up = out.back().status == finding::ok;
    for (auto& external : plan.external) out.push_back(diagnose_parent(external.name));
    for (auto& tunnel : plan.tunnels) out.push_back(diagnose_parent(tunnel.name));
    return is_up;
  }

  void check_firewalls(const std::string& table) {
    auto chains = list_base_chains().value_or(std::vector<hooked_chain>{});
    bool needs_rules = bridge_firewall(plan, setup) != firewall_table{};
    if (needs_rules && std::ranges::count(chains, table, &hooked_chain::table) == 0)
      out.push_back({"firewall", finding::error, "The nftables table " + table + " is missing", {"lxc warning list"}});
    else
      out.push_back({"firewall", finding::ok, "Troupe's rules are in place"});
    auto foreign = check_foreign_firewalls(plan, setup);
    out.push_back(foreign ? *foreign : finding{"foreign-firewall", finding::warning, foreign.error().message});
  }

  void check_family(const std::string& address, bool routing, bool nat) {
    auto own = parse_cidr(address);
    if (!own) return;
    bool v4 = own->family == AF_INET;
    std::string key = v4 ? "ipv4" : "ipv6", name = v4 ? "IPv4" : "IPv6";
    auto uplink = netlink::link_at(socket, link_towards(socket, remote_address(own->family)));
    if (!routing)
      return out.push_back({"forwarding",
                            finding::warning,
                            name + " is not routed, because " + key + ".routing is false",
                            {set_command(key + ".routing=true")}});
    if (read_net_sysctl(v4 ? "ipv4/ip_forward" : "ipv6/conf/all/forwarding") != "1")
      return out.push_back({"forwarding",
                            finding::error,
                            "The host does not forward " + name,
                            {v4 ? "sysctl net.ipv4.ip_forward=1" : "sysctl net.ipv6.conf.all.forwarding=1"}});
    if (!uplink)
      return out.push_back({"forwarding", finding::warning,
                            "The host has no " + name + " default route, so the instances have none either"});
    std::string via = rtnl_link_get_name(uplink.get());
    out.push_back({"forwarding", finding::ok, "The host forwards " + name + " through " + via});
    if (nat || !is_private(*own))
      out.push_back({"nat", finding::ok, name + (nat ? " is translated" : " is routed without NAT")});
    else
      out.push_back({"nat",
                     finding::warning,
                     "Without NAT, other hosts need a route to the private subnet " + cidr_text(network_of(*own)),
                     {set_command(key + ".nat=true")}});
    if (v4 || plan.ipv4.empty()) check_mtu(rtnl_link_get_mtu(uplink.get()), via);
  }

  void check_mtu(uint32_t most, const std::string& via) {
    if (plan.mtu <= most)
      return out.push_back({"mtu", finding::ok, "The MTU " + std::to_string(plan.mtu) + " fits " + via});
    out.push_back({"mtu",
                   finding::warning,
                   "The MTU " + std::to_string(plan.mtu) + " is larger than the " + std::to_string(most) + " of " +
                       via + ", so large packets may be lost",
                   {set_command("bridge.mtu=" + std::to_string(most))}});
  }

  // One process serves DHCP and DNS.
  void check_services() {
    auto own = parse_cidr(plan.ipv4.empty() ? plan.ipv6 : plan.ipv4);
    if (!own) return;
    bool has_dns = plan.dns_mode != "none";
    auto is_bound = [&] { return has_dns ? is_dns_port_bound(*own) : !find_port_holder(67, false).empty(); };
    // dnsmasq restarts after the reply to a change of the network, so one lost query proves nothing.
    constexpr int queries_max = 3;
    bool answers = false;
    for (int sent = 0; sent < queries_max && !answers && (has_dns || !is_bound()); ++sent)
      answers = silent_dns_servers({*own}, "_gateway." + plan.domain).empty();
    bool runs = answers || is_bound();
    auto ports = runs ? outcome<void>{} : check_dhcp_ports(plan);
    finding down{"", finding::error, ports ? "dnsmasq does not answer" : ports.error().message, {"lxc warning list"}};
    if (!plan.ipv4.empty() && !plan.ipv4_dhcp)
      out.push_back({"dhcp",
                     finding::warning,
                     "Instances need static addresses, because ipv4.dhcp is false",
                     {set_command("ipv4.dhcp=true")}});
    else if (!plan.ipv4.empty())
      out.push_back(runs ? finding{"dhcp", finding::ok, "dnsmasq serves DHCP"}
                         : finding{"dhcp", down.status, down.message, down.fix});
    if (!has_dns) return;
    if (!runs) return out.push_back({"dns", down.status, down.message, down.fix});
    if (!answers)
      return out.push_back(
          {"dns", finding::warning, "dnsmasq does not answer the host's own query; a firewall may drop packets on lo"});
    bool has_upstream =
        plan.raw_dnsmasq.find("server=") != std::string::npos ||
        ('\n' + read_whole_file("/etc/resolv.conf").value_or("")).find("\nnameserver") != std::string::npos;
    if (has_upstream) return out.push_back({"dns", finding::ok, "dnsmasq answers at " + ip_text(*own)});
    out.push_back({"dns",
                   finding::warning,
                   "The host's /etc/resolv.conf names no server, so only names in " + plan.domain + " resolve",
                   {set_command("raw.dnsmasq=server=ADDRESS")}});
  }

  // The DNS servers of the other members show that packets cross the overlay in both directions.
  void check_overlay() {
    auto fan = plan_fan(setup);
    if (!fan) return;
    if (auto underlay = netlink::link_at(socket, link_towards(socket, fan->own.underlay)))
      check_mtu(rtnl_link_get_mtu(underlay.get()) - fan_overhead(fan->own.underlay.family), "the overlay");
    if (plan.dns_mode == "none") return;
    std::vector<cidr> gateways;
    for (auto& peer : fan->peers) gateways.push_back(peer.gateway);
    std::vector<std::string> silent;
    for (auto& gateway : silent_dns_servers(gateways, "_gateway." + plan.domain))
      silent.push_back(ip_text(std::ranges::find(fan->peers, gateway, &fan_member::gateway)->underlay));
    if (silent.empty()) return out.push_back({"overlay", finding::ok, "All other members answer through the overlay"});
    out.push_back({"overlay", finding::error,
                   "No reply through the overlay from " + joined(silent, ", ") + "; the members must accept UDP port " +
                       std::to_string(fan_port) + " from each other",
                   overlay_fixes(fan_link_name(plan.name))});
  }
};

} // namespace

finding_list diagnose_bridge(const network_setup& setup, const std::string& table) {
  auto plan = plan_bridge(setup.network.name, setup.network.config, setup.network.member);
  auto socket = netlink::open_route_socket();
  if (!plan || !socket) return {{"bridge", finding::error, plan ? socket.error().message : plan.error().message}};
  bridge_doctor doctor{setup, *plan, socket->get()};
  if (!doctor.check_link()) return doctor.out;
  doctor.check_firewalls(table);
  doctor.check_family(plan->ipv4, plan->ipv4_routing, plan->ipv4_nat);
  doctor.check_family(plan->ipv6, plan->ipv6_routing, plan->ipv6_nat);
  doctor.check_services();
  doctor.check_overlay();
  return doctor.out;
}

} // namespace troupe
