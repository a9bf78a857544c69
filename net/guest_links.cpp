#include "net/guest_links.hpp"

#include "messages/try.hpp"
#include "net/netlink.hpp"
#include "net/ovn/uplink_links.hpp"
#include "net/sysctl.hpp"

#include <algorithm>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netlink/route/route.h>
#include <vector>

namespace troupe {
namespace {

// An interface without IPv6 has no such keys, and neither has one that its instance has just deleted.
outcome<void> set_if_present(const std::string& key, const std::string& value) {
  auto done = set_net_sysctl(key, value);
  return done || read_net_sysctl(key) ? done : outcome<void>{};
}

// Returns the subnets of the IPv6 addresses that stay. Those from an advertisement are the only ones with a lifetime.
outcome<std::vector<cidr>> remove_advertised_addresses(nl_sock* socket, int link) {
  std::vector<cidr> kept;
  netlink::for_each<rtnl_addr>(TRY(netlink::dump_addresses(socket)), [&](rtnl_addr* entry) {
    if (rtnl_addr_get_ifindex(entry) != link || rtnl_addr_get_family(entry) != AF_INET6) return;
    if ((rtnl_addr_get_flags(entry) & IFA_F_PERMANENT) == 0 || (rtnl_addr_get_flags(entry) & IFA_F_MANAGETEMPADDR) != 0)
      rtnl_addr_delete(socket, entry, 0);
    else if (auto address = netlink::from_nl(rtnl_addr_get_local(entry)))
      kept.push_back(network_of(*address));
  });
  return kept;
}

// The route to an advertised prefix looks like that to the subnet of an address.
bool is_advertised(rtnl_route* route, const std::vector<cidr>& own_subnets) {
  if (rtnl_route_get_protocol(route) == RTPROT_RA) return true;
  auto to = netlink::from_nl(rtnl_route_get_dst(route));
  return rtnl_route_get_protocol(route) == RTPROT_KERNEL && rtnl_route_get_type(route) == RTN_UNICAST && to &&
         to != parse_cidr("fe80::/64") && std::ranges::count(own_subnets, *to) == 0;
}

outcome<void> forget_advertisements(const std::string& name) {
  auto link = static_cast<int>(::if_nametoindex(name.c_str()));
  auto socket = TRY(netlink::open_route_socket());
  auto own_subnets = TRY(remove_advertised_addresses(socket.get(), link));
  netlink::for_each<rtnl_route>(TRY(netlink::dump_routes(socket.get())), [&](rtnl_route* route) {
    if (rtnl_route_get_family(route) == AF_INET6 && rtnl_route_get_nnexthops(route) == 1 &&
        rtnl_route_nh_get_ifindex(rtnl_route_nexthop_n(route, 0)) == link && is_advertised(route, own_subnets))
      rtnl_route_delete(socket.get(), route, 0);
  });
  return {};
}

} // namespace

outcome<void> ignore_routers_on(const std::string& name) {
  TRY(set_if_present("ipv6/conf/" + name + "/accept_ra", "0"));
  TRY(set_if_present("ipv6/conf/" + name + "/accept_redirects", "0"));
  return set_if_present("ipv4/conf/" + name + "/accept_redirects", "0");
}

outcome<void> protect_host_from(const nic_link& nic) {
  const auto ipv6 = "ipv6/conf/" + nic.host_name + '/';
  // liblxc starts the guest before the daemon gets here, and earlier releases did not prepare all interfaces.
  const bool was_listening = read_net_sysctl(ipv6 + "accept_ra").value_or("0") != "0";
  TRY(ignore_routers_on(nic.host_name));
  if (nic.what == nic_kind::ovn) return hide_host_from(nic.host_name);
  if (nic.what == nic_kind::routed || nic.what == nic_kind::p2p)
    return was_listening ? forget_advertisements(nic.host_name) : outcome<void>{};
  return set_if_present(ipv6 + "disable_ipv6", "1"); // a bridge's port and a macvtap need no address of the host
}

} // namespace troupe
