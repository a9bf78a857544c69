#include "net/bridge/bridge.hpp"

#include "messages/try.hpp"
#include "net/guest_links.hpp"
#include "net/links.hpp"
#include "net/names.hpp"
#include "net/nic_routes.hpp"
#include "net/routes.hpp"
#include "net/sysctl.hpp"

#include <linux/if_link.h>
#include <netlink/errno.h>
#include <netlink/route/route.h>

namespace troupe {
namespace {

using netlink::fail_nl;
using netlink::link_ptr;

tl::unexpected<error> no_bridge(const std::string& name) {
  return fail(fault::in_use, "The host has an interface " + name + " that is not a bridge", name);
}

outcome<void> create_link(nl_sock* socket, const bridge_plan& plan) {
  // The kernel lets a bridge follow the smallest MTU of its ports until somebody has changed it. A bridge that starts
  // with another MTU than the wanted one is always changed in the next step.
  int rc = netlink::request{RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, ifinfomsg{}}
               .put(IFLA_IFNAME, plan.name)
               .put_hwaddr(IFLA_ADDRESS, plan.hwaddr)
               .put(IFLA_MTU, plan.mtu + 1)
               .nest(IFLA_LINKINFO, [](auto& info) { info.put(IFLA_INFO_KIND, std::string{"bridge"}); })
               .send(socket);
  return rc < 0 && rc != -NLE_EXIST ? fail_nl(rc, "Cannot create bridge " + plan.name) : outcome<void>{};
}

// A renamed bridge still has the instances' ports, and no firewall rule matches it.
outcome<link_ptr> find_or_create(nl_sock* socket, const bridge_plan& plan, int last_index, repair_list& changes) {
  auto found = TRY(netlink::find_link(socket, plan.name));
  bool was_replaced = !found || rtnl_link_get_ifindex(found.get()) != last_index;
  auto renamed = was_replaced ? netlink::link_at(socket, last_index) : link_ptr{};
  if (renamed && netlink::alias_of(renamed.get()) == network_mark) {
    TRY(netlink::set_link(socket, renamed.get(), {.up = false}));
    if (found) rtnl_link_delete(socket, renamed.get());
    if (!found) TRY(netlink::set_link(socket, renamed.get(), {.name = plan.name}));
    changes.emplace_back("restored the name of the bridge");
  } else if (!found) {
    TRY(create_link(socket, plan));
    changes.emplace_back("created the bridge");
  }
  if (!found) found = TRY(netlink::need_link(socket, plan.name));
  if (!netlink::is_bridge(found.get())) return no_bridge(plan.name);
  return found;
}

outcome<void> change_link(nl_sock* socket, rtnl_link* found, const bridge_plan& plan, repair_list& changes) {
  bool is_new = netlink::alias_of(found) != network_mark;
  if (is_new) TRY(netlink::set_alias(socket, rtnl_link_get_ifindex(found), network_mark));
  if (rtnl_link_get_mtu(found) == plan.mtu && netlink::hwaddr_of(found) == plan.hwaddr) return {};
  if (!is_new) changes.emplace_back("restored the MTU or MAC address of the bridge");
  return netlink::set_link(socket, found, {.hwaddr = plan.hwaddr, .mtu = plan.mtu});
}

// Before the wanted ones are added: the kernel deletes IPv4 addresses along with the first one of their subnet.
// Link-local addresses are the kernel's.
outcome<void> prune_addresses(nl_sock* socket, int index, const bridge_plan& plan) {
  outcome<void> done;
  netlink::for_each<rtnl_addr>(TRY(netlink::dump_addresses(socket)), [&](rtnl_addr* entry) {
    auto value = netlink::from_nl(rtnl_addr_get_local(entry));
    if (!value || rtnl_addr_get_ifindex(entry) != index || rtnl_addr_get_scope(entry) == RT_SCOPE_LINK) return;
    if (cidr_text(*value) == plan.ipv4 || cidr_text(*value) == plan.ipv6) return;
    int rc = rtnl_addr_delete(socket, entry, 0);
    if (rc < 0 && rc != -NLE_NOADDR && !netlink::is_gone(rc)) done = fail_nl(rc, "Cannot remove " + cidr_text(*value));
  });
  return done;
}

/// Whether the host has an IPv6 route through the interface that the kernel did not create, as "ipv6.routes" of a NIC.
outcome<bool> has_ipv6_routes(nl_sock* socket, int index) {
  bool found = false;
  netlink::for_each<rtnl_route>(TRY(netlink::dump_routes(socket)), [&](rtnl_route* route) {
    found = found || (rtnl_route_get_family(route) == AF_INET6 && rtnl_route_get_protocol(route) > RTPROT_BOOT &&
                      rtnl_route_get_nnexthops(route) == 1 &&
                      rtnl_route_nh_get_ifindex(rtnl_route_nexthop_n(route, 0)) == index);
  });
  return found;
}

/// Before the link is up, so that the bridge never asks for or takes an address of its own. IPv6 is disabled on a
/// bridge that needs none: instances could otherwise reach the host at the link-local address. A repair leaves it
/// enabled (`keeps`), because a NIC may be about to add its route.
outcome<void> prepare_ipv6(nl_sock* socket, int index, const bridge_plan& plan, bool keeps) {
  TRY(ignore_routers_on(plan.name));
  const std::string base = "ipv6/conf/" + plan.name + "/";
  auto disabled = read_net_sysctl(base + "disable_ipv6");
  if (!disabled) {
    if (plan.ipv6.empty()) return {};
    return fail(fault::unsupported, "The host has no IPv6, set \"ipv6.address\" to \"none\"");
  }
  bool needed = !plan.ipv6.empty() || std::ranges::count(plan.routes, AF_INET6, &cidr::family) > 0 ||
                (disabled == "0" && (keeps || TRY(has_ipv6_routes(socket, index))));
  TRY(set_net_sysctl(base + "disable_ipv6", needed ? "0" : "1"));
  for (auto* key : {"accept_dad", "autoconf"}) TRY(set_net_sysctl(base + key, "0"));
  return {};
}

// Only by asking does a bridge learn who wants which multicast packets. Otherwise it floods them to all instances, and
// a start costs the more, the more instances there are.
outcome<void> set_bridge_options(nl_sock* socket, int index, const bridge_plan& plan, bool filters) {
  constexpr uint64_t answers_within = 100; // hundredths of a second; until then the bridge floods all the same
  const std::pair<int, uint8_t> wanted[] = {{IFLA_BR_MCAST_SNOOPING, plan.snooping},
                                            {IFLA_BR_MCAST_QUERIER, plan.snooping},
                                            {IFLA_BR_NF_CALL_IPTABLES, filters},
                                            {IFLA_BR_NF_CALL_IP6TABLES, filters}};
  bool differs = false;
  netlink::request{RTM_GETLINK, 0, ifinfomsg{.ifi_index = index}}.send(socket, [&](nlmsghdr* reply) {
    auto* data = netlink::find_nested(nlmsg_find_attr(reply, sizeof(ifinfomsg), IFLA_LINKINFO), IFLA_INFO_DATA);
    for (auto [option, value] : wanted)
      if (auto* found = netlink::find_nested(data, option)) differs |= nla_get_u8(found) != value;
  });
  if (!differs) return {};
  netlink::request change{RTM_NEWLINK, 0, ifinfomsg{.ifi_index = index}};
  auto put_options = [&](netlink::request& data) {
    data.put(IFLA_BR_MCAST_QUERY_RESPONSE_INTVL, answers_within);
    for (auto [option, value] : wanted) data.put(option, value);
  };
  change.nest(IFLA_LINKINFO,
              [&](auto& info) { info.put(IFLA_INFO_KIND, std::string{"bridge"}).nest(IFLA_INFO_DATA, put_options); });
  int rc = change.send(socket);
  return rc < 0 ? fail_nl(rc, "Cannot set the options of bridge " + plan.name) : outcome<void>{};
}

outcome<void> apply_family(nl_sock* socket, int index, const std::string& address, bool routing,
                           const std::string& name, repair_list& changes) {
  if (address.empty()) return {};
  auto own = TRY(parse_network(address));
  if (TRY(ensure_address(socket, index, address))) changes.push_back("added the address " + address);
  if (TRY(ensure_connected_route(socket, index, own)))
    changes.push_back("added the route to " + cidr_text(network_of(own)));
  if (!routing) return {};
  if (TRY(enable_forwarding(own.family))) changes.emplace_back("enabled forwarding");
  return own.family == AF_INET ? set_net_sysctl("ipv4/conf/" + name + "/forwarding", "1") : outcome<void>{};
}

} // namespace

bool has_bridge_netfilter() { return read_net_sysctl("bridge/bridge-nf-call-iptables").has_value(); }

outcome<network_applied> apply_bridge(const bridge_plan& plan, const network_setup& setup) {
  if (!is_interface_name(plan.name)) return fail(fault::invalid, "The bridge's name is malformed");
  if (!is_hwaddr(plan.hwaddr)) return fail(fault::invalid, "The bridge's MAC address is malformed");
  auto socket = TRY(netlink::open_route_socket());
  network_applied out;
  auto link = TRY(find_or_create(socket.get(), plan, setup.link_index, out.changes));
  int index = out.link_index = rtnl_link_get_ifindex(link.get());
  TRY(set_bridge_options(socket.get(), index, plan, setup.acls.filters()));
  TRY(change_link(socket.get(), link.get(), plan, out.changes));
  TRY(prepare_ipv6(socket.get(), index, plan, !setup.prunes && index == setup.link_index));
  if (setup.prunes) TRY(prune_addresses(socket.get(), index, plan));
  if (!netlink::is_up(link.get())) {
    TRY(netlink::set_link(socket.get(), link.get(), {.up = true}));
    out.changes.emplace_back("brought the bridge up");
  }
  TRY(apply_family(socket.get(), index, plan.ipv4, plan.ipv4_routing, plan.name, out.changes));
  TRY(apply_family(socket.get(), index, plan.ipv6, plan.ipv6_routing, plan.name, out.changes));
  return out;
}

outcome<void> remove_bridge(const std::string& name) {
  if (!is_interface_name(name)) return fail(fault::invalid, "The bridge's name is malformed");
  auto socket = TRY(netlink::open_route_socket());
  auto link = TRY(netlink::find_link(socket.get(), name));
  if (!link) return {};
  if (!netlink::is_bridge(link.get())) return no_bridge(name);
  int rc = netlink::delete_link(rtnl_link_get_ifindex(link.get()));
  if (rc < 0 && !netlink::is_gone(rc)) return fail_nl(rc, "Cannot remove bridge " + name);
  return {};
}

} // namespace troupe
