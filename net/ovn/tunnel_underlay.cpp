#include "net/ovn/tunnel_underlay.hpp"

#include "messages/try.hpp"
#include "net/bridge/fan.hpp"
#include "net/nic_routes.hpp"
#include "net/ovn/uplink_links.hpp"

#include <linux/neighbour.h>

namespace troupe {
namespace {

constexpr uint32_t underlay_vni = 0x74726f, underlay_carrier_mtu = 1500;
constexpr const char *underlay_subnet = "169.254.64.0/18", *flood_hwaddr = "00:00:00:00:00:00";

int send_flood_entry(nl_sock* socket, int type, int link, const cidr& peer) {
  ndmsg header{.ndm_family = AF_BRIDGE, .ndm_ifindex = link, .ndm_state = NUD_PERMANENT, .ndm_flags = NTF_SELF};
  netlink::request entry{type, type == RTM_NEWNEIGH ? NLM_F_CREATE | NLM_F_APPEND : 0, header};
  return entry.put_hwaddr(NDA_LLADDR, flood_hwaddr).put(NDA_DST, peer).send(socket);
}

std::vector<cidr> flooded_peers(nl_sock* socket, int link, int family) {
  std::vector<cidr> out;
  netlink::request{RTM_GETNEIGH, NLM_F_DUMP, ndmsg{.ndm_family = AF_BRIDGE}}.send(socket, [&](nlmsghdr* message) {
    auto* entry = static_cast<ndmsg*>(nlmsg_data(message));
    auto* peer = nlmsg_find_attr(message, sizeof *entry, NDA_DST);
    if (entry->ndm_ifindex != link || !(entry->ndm_state & NUD_PERMANENT) || !peer) return;
    auto& address = out.emplace_back(cidr{family, family == AF_INET ? 32u : 128u});
    nla_memcpy(address.bytes.data(), peer, static_cast<int>(address.bytes.size()));
  });
  return out;
}

} // namespace

std::string underlay_address(uint32_t member) {
  return ip_text(nth_address(*parse_cidr(underlay_subnet), static_cast<int>(member)));
}

outcome<void> apply_underlay_port(const std::string& own, const std::vector<std::string>& peers) {
  auto socket = TRY(netlink::open_route_socket());
  auto local = parse_ip(own);
  if (!local) return fail(fault::invalid, "The underlay address " + own + " is not an IP address");
  repair_list changes;
  own_link wanted{.name = underlay_port, .kind = "vxlan", .local = local, .id = underlay_vni, .port = fan_port};
  auto mtu = underlay_carrier_mtu - fan_overhead(local->family);
  int link = rtnl_link_get_ifindex(TRY(ensure_own_link(socket.get(), wanted, mtu, 0, changes)).get());
  TRY(hide_host_from(underlay_port));
  auto stale = flooded_peers(socket.get(), link, local->family);
  for (auto& text : peers)
    if (auto peer = parse_ip(text, local->family); peer && std::erase(stale, *peer) == 0)
      if (int rc = send_flood_entry(socket.get(), RTM_NEWNEIGH, link, *peer); rc < 0)
        return netlink::fail_nl(rc, "Cannot add the tunnel peer " + text);
  for (auto& peer : stale) send_flood_entry(socket.get(), RTM_DELNEIGH, link, peer);
  return {};
}

outcome<void> address_underlay_bridge(uint32_t member) {
  auto socket = TRY(netlink::open_route_socket());
  auto link = TRY(netlink::need_link(socket.get(), underlay_bridge));
  auto address = underlay_address(member) + '/' + std::to_string(parse_cidr(underlay_subnet)->prefix);
  TRY(ensure_address(socket.get(), rtnl_link_get_ifindex(link.get()), address));
  return netlink::is_up(link.get()) ? outcome<void>{} : netlink::set_link(socket.get(), link.get(), {.up = true});
}

outcome<void> remove_underlay_port() {
  auto socket = TRY(netlink::open_route_socket());
  return remove_own_link(socket.get(), underlay_port);
}

} // namespace troupe
