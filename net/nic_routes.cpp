#include "net/nic_routes.hpp"

#include "messages/try.hpp"
#include "net/links.hpp"
#include "net/routes.hpp"
#include "net/sysctl.hpp"

#include <net/if.h>
#include <netlink/errno.h>

namespace troupe {
namespace {

// The host answers for the addresses of such a NIC, and needs a route to them that does not lead to the parent.
bool is_proxied(const nic_link& nic) {
  return nic.what == nic_kind::routed || (nic.what == nic_kind::ipvlan && nic.mode == "l3s");
}

// The routes of a bridged NIC are the bridge's: ARP finds what is behind it.
std::string route_link(const nic_link& nic) {
  return nic.what == nic_kind::bridged ? nic.parent : nic.what == nic_kind::ipvlan ? "lo" : nic.host_name;
}

outcome<std::vector<route_entry>> routes_of(const nic_link& nic, int link) {
  std::vector<route_entry> out;
  auto tables = nic.tables;
  tables.push_back(RT_TABLE_MAIN);
  for (auto& address : is_proxied(nic) ? nic.addresses : std::vector<std::string>{}) {
    auto to = TRY(parse_network(address));
    for (auto table : tables) out.push_back({to, link, table});
  }
  for (auto& subnet : nic.routes) {
    auto to = TRY(parse_network(subnet));
    out.push_back({to, link});
  }
  return out;
}

outcome<void> forward_to_nic(const nic_link& nic, int family) {
  std::string conf = family == AF_INET ? "ipv4/conf/" : "ipv6/conf/";
  if (family == AF_INET6 && nic.what == nic_kind::ipvlan && read_net_sysctl(conf + nic.parent + "/forwarding") != "1")
    return fail(fault::invalid, "IPv6 addresses of an ipvlan NIC need the host's sysctl net/" + conf + nic.parent +
                                    "/forwarding to be 1");
  if (family == AF_INET6 && nic.what == nic_kind::routed) TRY(enable_forwarding(family)); // IPv6 has no switch per link
  if (nic.what == nic_kind::routed) TRY(set_net_sysctl(conf + nic.host_name + "/forwarding", "1"));
  if (nic.parent.empty()) return {};
  if (family == AF_INET) return set_net_sysctl(conf + nic.parent + "/forwarding", "1");
  // The first is for multicast solicitations, and the second for the unicast ones that confirm a neighbor.
  TRY(set_net_sysctl(conf + nic.parent + "/proxy_ndp", "1"));
  return set_net_sysctl(conf + "all/proxy_ndp", "1");
}

outcome<bool> ensure_proxies(nl_sock* socket, const nic_link& nic) {
  bool changed = false;
  auto parent = nic.parent.empty() ? netlink::link_ptr{} : TRY(netlink::need_link(socket, nic.parent));
  for (auto& text : nic.addresses) {
    auto address = TRY(parse_network(text));
    TRY(forward_to_nic(nic, address.family));
    if (parent) changed |= TRY(ensure_neighbor_proxy(socket, rtnl_link_get_ifindex(parent.get()), address));
  }
  return changed;
}

} // namespace

outcome<cidr> parse_network(const std::string& text) {
  auto parsed = text.find('/') == text.npos ? parse_ip(text) : parse_cidr(text);
  if (!parsed) return fail(fault::invalid, "Malformed address: " + text);
  return *parsed;
}

outcome<bool> ensure_address(nl_sock* socket, int link, const std::string& address) {
  auto value = TRY(parse_network(address));
  netlink::addr_ptr entry{rtnl_addr_alloc()};
  auto local = netlink::to_nl(value);
  rtnl_addr_set_ifindex(entry.get(), link);
  rtnl_addr_set_local(entry.get(), local.get());
  // Duplicate address detection would keep servers from binding to it, forever on a link without a carrier.
  if (value.family == AF_INET6) rtnl_addr_set_flags(entry.get(), IFA_F_NODAD);
  int rc = rtnl_addr_add(socket, entry.get(), NLM_F_EXCL);
  if (rc < 0 && rc != -NLE_EXIST) return netlink::fail_nl(rc, "Cannot set the address " + address);
  return rc >= 0;
}

outcome<void> check_nic_routes(nl_sock* socket, const nic_link& nic) {
  if (nic.routes.empty()) return {};
  auto addresses = TRY(netlink::dump_addresses(socket));
  auto bridge = nic.what == nic_kind::bridged ? static_cast<int>(::if_nametoindex(nic.parent.c_str())) : 0;
  outcome<void> good;
  for (auto& text : nic.routes) {
    auto wanted = parse_network(text);
    if (!wanted || wanted->prefix == 0)
      return fail(fault::invalid, "The host does not route " + text + " to an instance");
    netlink::for_each<rtnl_addr>(addresses, [&](rtnl_addr* entry) {
      auto there = netlink::from_nl(rtnl_addr_get_local(entry));
      if (good && there && route_conflicts(*wanted, *there, rtnl_addr_get_ifindex(entry) == bridge))
        good = fail(fault::invalid, "The route to " + text + " overlaps with " + cidr_text(network_of(*there)) +
                                        ", a network of the host");
    });
  }
  return good;
}

outcome<bool> ensure_nic_routes(nl_sock* socket, const nic_link& nic) {
  if (!is_proxied(nic) && nic.routes.empty()) return false;
  auto link = TRY(netlink::need_link(socket, route_link(nic)));
  int index = rtnl_link_get_ifindex(link.get());
  bool changed = is_proxied(nic) && TRY(ensure_proxies(socket, nic));
  for (auto& address : nic.host_addresses) changed |= TRY(ensure_address(socket, index, address));
  for (auto& route : TRY(routes_of(nic, index))) {
    // IPv6 is disabled on a managed bridge without an IPv6 address, and the kernel takes no route there.
    if (route.to.family == AF_INET6 && netlink::alias_of(link.get()) == network_mark)
      TRY(set_net_sysctl("ipv6/conf/" + nic.parent + "/disable_ipv6", "0"));
    changed |= TRY(ensure_route(socket, route));
  }
  return changed;
}

void remove_nic_routes(nl_sock* socket, const nic_link& nic) {
  if (!is_proxied(nic) && nic.routes.empty()) return;
  if (auto parent = static_cast<int>(::if_nametoindex(nic.parent.c_str())); parent > 0 && is_proxied(nic))
    for (auto& text : nic.addresses)
      if (auto address = parse_network(text)) remove_neighbor_proxy(socket, parent, *address);
  auto link = static_cast<int>(::if_nametoindex(route_link(nic).c_str()));
  if (auto routes = routes_of(nic, link); routes && link > 0)
    for (auto& route : *routes) remove_route(socket, route);
}

} // namespace troupe
