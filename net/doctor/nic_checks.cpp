#include "net/acl/evaluator.hpp"
#include "net/doctor/doctor.hpp"
#include "net/doctor/foreign_firewall.hpp"
#include "net/links.hpp"
#include "net/ovn/ovn_config.hpp"
#include "net/routes.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

struct nic_doctor {
  const diagnosed_nic& nic;
  finding_list out = {};

  void fail(const char* check, const std::string& message, const std::string& inside = {},
            finding::level status = finding::error) {
    out.push_back({check, status, "NIC " + nic.link.name + ": " + message});
    if (!inside.empty()) out.back().fix = {"troupe exec " + nic.instance + " -- " + inside};
  }

  std::optional<link_facts> check_host_end() {
    auto end = get_link(nic.link.host_name);
    if (!end || !end->up)
      fail("nic", "its host interface " + nic.link.host_name + (end ? " is down" : " does not exist"));
    else if (nic.link.what == nic_kind::bridged && end->master != nic.link.parent)
      fail("nic", "its host interface " + nic.link.host_name + " is not a port of " + nic.link.parent);
    else
      return *end;
    out.back().fix = {"troupe restart " + nic.instance};
    return std::nullopt;
  }

  // The guest may have renamed it.
  std::optional<link_facts> find_inside(const std::optional<link_facts>& end) const {
    for (auto& link : list_links_of(nic.leader).value_or(std::vector<link_facts>{}))
      if (end ? link.index == end->peer_index && link.peer_index == end->index
              : link.name == nic.link.name || (!link.hwaddr.empty() && link.hwaddr == lower(nic.link.hwaddr)))
        return link;
    return std::nullopt;
  }

  void check_inside(const std::optional<link_facts>& end) {
    auto link = find_inside(end);
    if (!link) return fail("nic", "it is not in the instance's network namespace", {}, finding::warning);
    // The guest's own name for it is untrusted, and does not go into a command.
    auto device = link->name == nic.link.name ? link->name : "INTERFACE";
    if (!link->up) return fail("nic", "it is down in the instance", "ip link set " + device + " up");
    out.push_back({"nic", finding::ok, "NIC " + nic.link.name + " is up"});
    if (end && link->mtu > end->mtu)
      fail("mtu", "its MTU " + std::to_string(link->mtu) + " is larger than the host's " + std::to_string(end->mtu),
           "ip link set " + device + " mtu " + std::to_string(end->mtu));
    std::vector<cidr> addresses;
    for (auto& address : link->addresses)
      if (auto parsed = parse_ip(address.address); parsed && address.scope == "global") addresses.push_back(*parsed);
    check_addresses(addresses, device);
  }

  void check_addresses(const std::vector<cidr>& addresses, const std::string& device) {
    bool expects_v4 =
        nic.network && std::ranges::any_of(nic.network->acls.host, [](auto& it) { return it.first.family == AF_INET; });
    if (addresses.empty() || (expects_v4 && addresses.front().family != AF_INET))
      return fail("dhcp", "it has no IPv4 address; the instance needs a DHCP client or a static address",
                  "dhclient " + device);
    auto& own = addresses.front();
    if (nic.network && !nic.network->acls.host.empty() && !contains(nic.network->acls.inside, own))
      return fail("dhcp", "its address " + ip_text(own) + " is outside of the network", {}, finding::warning);
    for (auto& allowed : nic.allowed)
      if (std::ranges::count(addresses, allowed.family, &cidr::family) > 0 &&
          std::ranges::count(addresses, allowed) == 0)
        return fail("dhcp", "OVN drops its packets, because it does not use its address " + ip_text(allowed));
    auto filters_out = [&](const auto& port) {
      return port.host_name == nic.link.host_name && !contains(port.addresses, own);
    };
    if (nic.network && nic.link.what == nic_kind::bridged && std::ranges::any_of(nic.network->acls.ports, filters_out))
      return fail("firewall", "its ACLs drop all packets of " + ip_text(own) + "; make that the NIC's " +
                                  family_word(own.family) + ".address");
    out.push_back({"dhcp", finding::ok, "NIC " + nic.link.name + " has the address " + ip_text(own)});
    if (auto inside = netlink::open_route_socket_of(nic.leader);
        inside && link_towards(inside->get(), remote_address(own.family)) == 0)
      fail("forwarding", "the instance has no default route", "ip route add default via " + gateway_of(own),
           finding::warning);
    if (nic.network) check_acls(own);
    if (nic.network) check_ingress(own);
  }

  std::string gateway_of(const cidr& address) const {
    for (auto& gateway : nic.network ? nic.network->acls.host : address_list{})
      if (gateway.first.family == address.family) return ip_text(gateway.first);
    return "GATEWAY";
  }

  void check_acls(const cidr& own) {
    packet first{own, remote_address(own.family), IPPROTO_TCP, 49'999, 443};
    auto verdicts = evaluate(nic.network->acls, first);
    if (final_action(verdicts) == acl_action::allow) return;
    auto& rules = verdicts.front().matches;
    auto cause = rules.empty() ? "the default egress action"
                               : "egress rule " + std::to_string(rules[0].index + 1) + " of ACL " + rules[0].acl;
    fail("firewall", "its ACLs do not allow HTTPS to the Internet (" + cause + ')', {}, finding::warning);
    out.back().fix = {explain_command(ip_text(own) + ' ' + ip_text(first.destination) + " tcp 443")};
  }

  // No ACL is likely to name the first of these ports, so it stands for most.
  void check_ingress(const cidr& own) {
    std::vector<std::string> denied;
    for (uint16_t port : {49'998, 22, 80, 443})
      if (final_action(evaluate(nic.network->acls, {remote_address(own.family), own, IPPROTO_TCP, 49'999, port})) !=
          acl_action::allow)
        denied.push_back(port == 49'998 ? "the ports that no rule allows" : "TCP port " + std::to_string(port));
    if (denied.empty()) return;
    fail("firewall", "its ACLs deny ingress from outside to " + joined(denied, ", "), {}, finding::warning);
    out.back().fix = {explain_command("CLIENT " + ip_text(own) + " tcp PORT")};
  }

  std::string explain_command(const std::string& packet) const {
    const auto& network = nic.network->network;
    return "troupe network acl explain " + network.name + ' ' + packet +
           (network.project == "default" ? "" : " --project " + network.project);
  }

  void check_vm(const std::optional<link_facts>& end) {
    if (end && end->counters.rx_packets == 0)
      return fail("nic", "the guest has not sent a packet; it may not have configured the NIC");
    out.push_back({"nic", finding::ok, "NIC " + nic.link.name + " is connected"});
    if (nic.network && !nic.has_lease)
      fail("dhcp", "it has no DHCP lease, and needs a static address", {}, finding::warning);
  }
};

} // namespace

finding diagnose_parent(const std::string& name) {
  auto link = get_link(name);
  if (!link) return {"bridge", finding::error, "The host has no interface " + name};
  if (!link->up)
    return {"bridge", finding::error, "The interface " + name + " is down", {"ip link set " + name + " up"}};
  if (!link->carrier) return {"bridge", finding::error, "The interface " + name + " has no carrier"};
  return {"bridge", finding::ok, "The interface " + name + " is up"};
}

finding_list diagnose_nic(const diagnosed_nic& nic) {
  nic_doctor doctor{nic};
  auto end = nic.link.has_host_end() ? doctor.check_host_end() : std::nullopt;
  if (end || !nic.link.has_host_end()) nic.leader != 0 ? doctor.check_inside(end) : doctor.check_vm(end);
  if (nic.network || nic.link.parent.empty() || nic.link.what == nic_kind::physical) return doctor.out;
  doctor.out.push_back(diagnose_parent(nic.link.parent));
  if (nic.link.what == nic_kind::bridged)
    if (auto found = check_bridged_forwarding(nic.link.parent)) doctor.out.push_back(*found);
  return doctor.out;
}

} // namespace troupe
