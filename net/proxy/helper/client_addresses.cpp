#include "net/proxy/helper/client_addresses.hpp"

#include "messages/try.hpp"
#include "net/socket_address.hpp"
#include "net/sysctl.hpp"

#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <netlink/errno.h>

namespace troupe::proxy {
namespace {

// The forwarder's packets have this mark. The routing table of that number delivers each packet locally.
constexpr uint32_t reply_mark = 0x74726f75, reply_table = reply_mark, reply_rule_priority = 50;

netlink::request reply_rule(int type, int flags, uint8_t destination_bits) {
  netlink::request out{type, flags,
                       fib_rule_hdr{.family = AF_INET, .dst_len = destination_bits, .action = FR_ACT_TO_TBL}};
  out.put(FRA_TABLE, reply_table).put(FRA_PRIORITY, reply_rule_priority);
  return out;
}

int change_udp_rule(nl_sock* routes, int type, const ip_socket_address& forwarder) {
  const uint32_t port = ntohs(reinterpret_cast<const sockaddr_in&>(forwarder.storage).sin_port);
  return reply_rule(type, type == RTM_NEWRULE ? NLM_F_CREATE : 0, 32)
      .put(FRA_DST, forwarder.address())
      .put(FRA_IP_PROTO, uint8_t{IPPROTO_UDP})
      .put(FRA_DPORT_RANGE, port << 16U | port)
      .send(routes);
}

// A UDP server that is bound to no address takes the source of its replies from this route. The kernel deletes the
// route with the NIC's address, and ignores a replacement that changes nothing.
int set_reply_route(nl_sock* routes, const guest_nic& nic) {
  const rtmsg local{
      .rtm_family = AF_INET, .rtm_protocol = RTPROT_STATIC, .rtm_scope = RT_SCOPE_HOST, .rtm_type = RTN_LOCAL};
  return netlink::request{RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, local}
      .put(RTA_TABLE, reply_table)
      .put(RTA_OIF, nic.index)
      .put(RTA_PREFSRC, nic.address)
      .send(routes);
}

cidr reserved_address_for(const cidr& client) {
  uint32_t hash = 0;
  for (auto byte : client.bytes) hash = hash * 31 + byte;
  return {AF_INET,
          32,
          {240, static_cast<uint8_t>(hash >> 16U), static_cast<uint8_t>(hash >> 8U), static_cast<uint8_t>(hash)}};
}

} // namespace

std::optional<cidr> shown_address_of(const sockaddr_storage& client) {
  if (client.ss_family != AF_INET && client.ss_family != AF_INET6) return std::nullopt;
  ip_socket_address peer;
  peer.storage = client;
  const auto address = peer.address();
  const bool is_ipv4 = address.family == AF_INET;
  if (is_ipv4 ? address.bytes[0] == IN_LOOPBACKNET : address == parse_ip("::1")) return std::nullopt;
  // A broadcast can come from 0.0.0.0, and a socket that is bound to that gets the container's own address.
  return is_ipv4 && address.bytes[0] != 0 ? address : reserved_address_for(address);
}

// An accepted TCP connection inherits the mark, and so do the kernel's refusals. Replies by UDP do not.
outcome<client_addresses> client_addresses::open() {
  TRY(set_net_sysctl("ipv4/tcp_fwmark_accept", "1"));
  TRY(set_net_sysctl("ipv4/fwmark_reflect", "1"));
  auto routes = TRY(netlink::open_route_socket());
  const int added =
      reply_rule(RTM_NEWRULE, NLM_F_CREATE | NLM_F_EXCL, 0).put(FRA_FWMARK, reply_mark).send(routes.get());
  if (added < 0 && added != -NLE_EXIST) return netlink::fail_nl(added, "Cannot add a routing rule to the container");
  return client_addresses{std::move(routes)};
}

bool client_addresses::bind_as(int socket, const cidr& client, const guest_nic& nic) const {
  auto set = [&](int level, int option, uint32_t value) {
    return ::setsockopt(socket, level, option, &value, sizeof value) == 0;
  };
  ip_socket_address from{client, 0};
  return set_reply_route(routes_.get(), nic) >= 0 && set(SOL_SOCKET, SO_MARK, reply_mark) &&
         set(IPPROTO_IP, IP_TRANSPARENT, 1) && set(IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1) &&
         ::bind(socket, from.raw(), from.size) == 0;
}

std::shared_ptr<const void> client_addresses::route_replies(int socket) const {
  ip_socket_address own;
  if (::getsockname(socket, own.raw(), &own.size) < 0 || change_udp_rule(routes_.get(), RTM_NEWRULE, own) < 0)
    return nullptr;
  return std::shared_ptr<nl_sock>{routes_.get(), [own](nl_sock* routes) { change_udp_rule(routes, RTM_DELRULE, own); }};
}

} // namespace troupe::proxy
