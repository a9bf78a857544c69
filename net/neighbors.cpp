#include "net/neighbors.hpp"

#include "messages/try.hpp"
#include "net/netlink.hpp"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <linux/neighbour.h>
#include <netinet/ether.h>
#include <poll.h>

namespace troupe {
namespace {

/// An entry of ARP or NDP, or of a bridge's forwarding database.
struct neighbor_entry {
  ndmsg header;
  std::string address, hwaddr; // as bytes
  int bridge;
};

outcome<std::vector<neighbor_entry>> dump_neighbors(nl_sock* socket, uint8_t family) {
  std::vector<neighbor_entry> out;
  int rc = netlink::request{RTM_GETNEIGH, NLM_F_DUMP, ndmsg{.ndm_family = family}}.send(socket, [&](nlmsghdr* message) {
    auto bytes = [&](int type) {
      auto* found = nlmsg_find_attr(message, sizeof(ndmsg), type);
      return found == nullptr ? "" : std::string(static_cast<const char*>(nla_data(found)), nla_len(found));
    };
    auto* master = nlmsg_find_attr(message, sizeof(ndmsg), NDA_MASTER);
    out.push_back({*static_cast<ndmsg*>(nlmsg_data(message)), bytes(NDA_DST), bytes(NDA_LLADDR),
                   master == nullptr ? 0 : nla_get_s32(master)});
  });
  if (rc < 0 && rc != -NLE_DUMP_INTR) return netlink::fail_nl(rc, "Cannot list the neighbors");
  return out;
}

cidr address_of_neighbor(const neighbor_entry& it) {
  cidr out{it.header.ndm_family, static_cast<unsigned>(it.address.size() * 8), {}};
  std::memcpy(out.bytes.data(), it.address.data(), std::min(it.address.size(), out.bytes.size()));
  return out;
}

outcome<void> change_neighbor(nl_sock* socket, int type, int link, const cidr& address) {
  bool resolves = type == RTM_NEWNEIGH;
  ndmsg header{.ndm_family = static_cast<uint8_t>(address.family), .ndm_ifindex = link};
  header.ndm_flags = resolves ? NTF_USE : 0;
  int rc = netlink::request{type, resolves ? NLM_F_CREATE : 0, header}.put(NDA_DST, address).send(socket);
  return rc < 0 && !netlink::is_gone(rc) ? netlink::fail_nl(rc, "Cannot change a neighbor entry") : outcome<void>{};
}

outcome<std::vector<std::string>> known_ports(nl_sock* socket, int bridge, const std::vector<cidr>& addresses) {
  std::vector<std::string> out(addresses.size());
  auto ports = TRY(dump_neighbors(socket, AF_BRIDGE));
  for (const auto& neighbor : TRY(dump_neighbors(socket, AF_UNSPEC)))
    for (size_t i = 0; i < out.size() && neighbor.header.ndm_ifindex == bridge; ++i) {
      if (address_of_neighbor(neighbor) != addresses[i]) continue;
      auto port =
          std::ranges::find_if(ports, [&](auto& it) { return it.bridge == bridge && it.hwaddr == neighbor.hwaddr; });
      if (auto link = port == ports.end() ? nullptr : netlink::link_at(socket, port->header.ndm_ifindex))
        out[i] = rtnl_link_get_name(link.get());
    }
  return out;
}

// The kernel asks again only if it has no entry, which can outlive that of the bridge.
outcome<void> resolve_again(nl_sock* socket, int link, const std::vector<cidr>& addresses) {
  auto entries = TRY(dump_neighbors(socket, AF_UNSPEC));
  std::erase_if(entries, [](auto& it) { return (it.header.ndm_state & NUD_PERMANENT) == 0; });
  for (const auto& address : addresses)
    if (std::ranges::count(entries, address, address_of_neighbor) == 0)
      for (int type : {RTM_DELNEIGH, RTM_NEWNEIGH}) TRY(change_neighbor(socket, type, link, address));
  return {};
}

} // namespace

outcome<void> forget_neighbor(int link, const std::string& hwaddr) {
  ether_addr wanted{};
  if (::ether_aton_r(hwaddr.c_str(), &wanted) == nullptr) return fail(fault::invalid, "The MAC address is malformed");
  auto socket = TRY(netlink::open_route_socket());
  for (const auto& it : TRY(dump_neighbors(socket.get(), AF_UNSPEC)))
    if (it.header.ndm_ifindex == link && (it.header.ndm_state & NUD_PERMANENT) == 0 &&
        it.hwaddr == std::string_view{reinterpret_cast<const char*>(&wanted), sizeof wanted})
      TRY(change_neighbor(socket.get(), RTM_DELNEIGH, link, address_of_neighbor(it)));
  return {};
}

outcome<std::vector<std::string>> locate_neighbors(const std::string& bridge, const std::vector<cidr>& addresses) {
  using namespace std::chrono;
  auto socket = TRY(netlink::open_route_socket());
  auto changes = TRY(netlink::subscribe(NETLINK_ROUTE, {RTNLGRP_NEIGH}));
  int link = rtnl_link_get_ifindex(TRY(netlink::need_link(socket.get(), bridge)).get());
  auto out = TRY(known_ports(socket.get(), link, addresses));
  std::vector<cidr> missing;
  for (size_t i = 0; i < out.size(); ++i)
    if (out[i].empty()) missing.push_back(addresses[i]);
  TRY(resolve_again(socket.get(), link, missing));
  for (auto deadline = steady_clock::now() + 500ms; std::ranges::count(out, "") > 0;) {
    auto left = static_cast<int>(ceil<milliseconds>(deadline - steady_clock::now()).count());
    if (pollfd ready{nl_socket_get_fd(changes.get()), POLLIN, 0}; left <= 0 || ::poll(&ready, 1, left) == 0) break;
    netlink::read_waiting(changes.get(), [](nlmsghdr*) {});
    out = TRY(known_ports(socket.get(), link, addresses));
  }
  return out;
}

} // namespace troupe
