#include "net/routes.hpp"

#include "messages/try.hpp"

#include <linux/neighbour.h>
#include <netlink/errno.h>
#include <netlink/route/route.h>

namespace troupe {
namespace {

netlink::request route_request(int type, int flags, const route_entry& route) {
  constexpr uint32_t connected_metric_v6 = 256;
  bool v4 = route.to.family == AF_INET;
  netlink::request out{type, flags,
                       rtmsg{.rtm_family = static_cast<uint8_t>(route.to.family),
                             .rtm_dst_len = static_cast<uint8_t>(route.to.prefix),
                             .rtm_protocol = route.protocol,
                             .rtm_scope = static_cast<uint8_t>(v4 && !route.via ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE),
                             .rtm_type = RTN_UNICAST,
                             .rtm_flags = v4 && route.via ? unsigned{RTNH_F_ONLINK} : 0}};
  out.put(RTA_DST, network_of(route.to)).put(RTA_OIF, route.link).put(RTA_TABLE, route.table);
  if (route.via) out.put(RTA_GATEWAY, *route.via);
  if (route.source) out.put(RTA_PREFSRC, *route.source);
  if (!v4 && route.protocol == RTPROT_KERNEL) out.put(RTA_PRIORITY, connected_metric_v6);
  return out;
}

outcome<bool> has_own_route(nl_sock* socket, const route_entry& wanted) {
  bool found = false;
  netlink::for_each<rtnl_route>(TRY(netlink::dump_routes(socket)), [&](rtnl_route* route) {
    found = found || (rtnl_route_get_table(route) == wanted.table &&
                      rtnl_route_get_protocol(route) == wanted.protocol && rtnl_route_get_nnexthops(route) == 1 &&
                      rtnl_route_nh_get_ifindex(rtnl_route_nexthop_n(route, 0)) == wanted.link &&
                      netlink::from_nl(rtnl_route_get_dst(route)) == network_of(wanted.to));
  });
  return found;
}

outcome<bool> create_route(nl_sock* socket, const route_entry& route) {
  int rc = route_request(RTM_NEWROUTE, NLM_F_CREATE | NLM_F_EXCL, route).send(socket);
  if (rc < 0 && rc != -NLE_EXIST) return netlink::fail_nl(rc, "Cannot set the route to " + cidr_text(route.to));
  return rc >= 0;
}

int send_proxy_request(nl_sock* socket, int type, int flags, int link, const cidr& address) {
  ndmsg header{.ndm_family = static_cast<uint8_t>(address.family), .ndm_ifindex = link, .ndm_flags = NTF_PROXY};
  return netlink::request{type, flags, header}.put(NDA_DST, address).send(socket);
}

} // namespace

outcome<bool> ensure_route(nl_sock* socket, const route_entry& route) {
  if (TRY(create_route(socket, route))) return true;
  if (TRY(has_own_route(socket, route))) return false;
  return fail(fault::already_exists, "The host has another route to " + cidr_text(route.to), cidr_text(route.to));
}

outcome<void> replace_route(nl_sock* socket, const route_entry& route) {
  int rc = route_request(RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, route).send(socket);
  if (rc < 0 && rc != -NLE_EXIST) return netlink::fail_nl(rc, "Cannot set the route to " + cidr_text(route.to));
  return {};
}

void remove_route(nl_sock* socket, const route_entry& route) { route_request(RTM_DELROUTE, 0, route).send(socket); }

outcome<bool> ensure_connected_route(nl_sock* socket, int link, const cidr& address) {
  route_entry route{.to = address, .link = link, .protocol = RTPROT_KERNEL};
  if (address.family == AF_INET) route.source = address;
  return create_route(socket, route);
}

outcome<bool> ensure_neighbor_proxy(nl_sock* socket, int link, const cidr& address) {
  if (send_proxy_request(socket, RTM_GETNEIGH, 0, link, address) >= 0) return false;
  int rc = send_proxy_request(socket, RTM_NEWNEIGH, NLM_F_CREATE | NLM_F_REPLACE, link, address);
  if (rc < 0) return netlink::fail_nl(rc, "Cannot add a neighbor proxy entry for " + ip_text(address));
  return true;
}

void remove_neighbor_proxy(nl_sock* socket, int link, const cidr& address) {
  send_proxy_request(socket, RTM_DELNEIGH, 0, link, address);
}

int link_towards(nl_sock* socket, const cidr& address) {
  int out = 0;
  rtmsg header{.rtm_family = static_cast<uint8_t>(address.family),
               .rtm_dst_len = static_cast<uint8_t>(address.width()),
               .rtm_flags = RTM_F_FIB_MATCH}; // for an address of the host: its interface instead of lo
  netlink::request{RTM_GETROUTE, 0, header}.put(RTA_DST, address).send(socket, [&](nlmsghdr* reply) {
    if (auto* link = nlmsg_find_attr(reply, sizeof header, RTA_OIF)) out = static_cast<int>(nla_get_u32(link));
    if (auto* hops = nlmsg_find_attr(reply, sizeof header, RTA_MULTIPATH))
      out = static_cast<rtnexthop*>(nla_data(hops))->rtnh_ifindex;
  });
  return out;
}

cidr remote_address(int family) { return *parse_ip(family == AF_INET ? "198.51.100.213" : "2001:db8:ffff::d5"); }

} // namespace troupe
