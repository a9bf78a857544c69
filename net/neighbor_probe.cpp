#include "net/neighbor_probe.hpp"

#include "messages/unique_fd.hpp"
#include "net/netlink.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <chrono>
#include <linux/filter.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/icmp6.h>
#include <netlink/route/link.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <span>

namespace troupe {
namespace {

using probe_bytes = std::vector<uint8_t>; // without its Ethernet header
using mac_bytes = std::array<uint8_t, ETH_ALEN>;

constexpr std::chrono::milliseconds answer_time{100};
constexpr size_t arp_size = 28, arp_sender_at = 14;
constexpr size_t ipv6_header_size = 40, ipv6_protocol_at = 6, ipv6_source_at = 8, nd_target_at = ipv6_header_size + 8;

void append_bytes(probe_bytes& to, std::span<const uint8_t> more) { to.insert(to.end(), more.begin(), more.end()); }

/// RFC 826.
probe_bytes arp_request(const mac_bytes& own, const cidr& sender, const cidr& target) {
  probe_bytes out{0, ARPHRD_ETHER, ETH_P_IP >> 8, ETH_P_IP & 0xff, ETH_ALEN, 4, 0, ARPOP_REQUEST};
  append_bytes(out, own);
  append_bytes(out, std::span{sender.bytes}.first(4));
  append_bytes(out, mac_bytes{});
  append_bytes(out, std::span{target.bytes}.first(4));
  return out;
}

/// RFC 4861 4.3, from the unspecified address as in duplicate address detection: the parent needs no IPv6 address.
probe_bytes neighbor_solicitation(const cidr& target) {
  constexpr uint8_t length = 24, hop_limit = 255;
  auto& t = target.bytes;
  probe_bytes out{0x60, 0, 0, 0, 0, length, IPPROTO_ICMPV6, hop_limit};
  append_bytes(out, cidr{}.bytes);
  append_bytes(out, probe_bytes{0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, t[13], t[14], t[15]});
  append_bytes(out, probe_bytes{ND_NEIGHBOR_SOLICIT, 0, 0, 0, 0, 0, 0, 0});
  append_bytes(out, t);
  uint32_t sum = length + IPPROTO_ICMPV6; // of the pseudo-header; its addresses are summed with the message
  for (size_t i = ipv6_source_at; i < out.size(); i += 2) sum += uint32_t{out[i]} << 8 | out[i + 1];
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  out[ipv6_header_size + 2] = static_cast<uint8_t>(~sum >> 8);
  out[ipv6_header_size + 3] = static_cast<uint8_t>(~sum);
  return out;
}

/// The parent's address in the target's subnet, or 0.0.0.0. Another host answers for its routed instances only if the
/// request has a sender.
cidr arp_sender(const netlink::cache_ptr& addresses, int index, const cidr& target) {
  cidr out;
  netlink::for_each<rtnl_addr>(addresses, [&](rtnl_addr* entry) {
    auto own = netlink::from_nl(rtnl_addr_get_local(entry));
    if (own && rtnl_addr_get_ifindex(entry) == index && contains(*own, target)) out = *own;
  });
  return out;
}

sockaddr_ll link_destination(int index, int family, const mac_bytes& mac = {}) {
  sockaddr_ll out{};
  out.sll_family = AF_PACKET;
  out.sll_protocol = htons(family == AF_INET ? ETH_P_ARP : ETH_P_IPV6);
  out.sll_ifindex = index;
  out.sll_halen = ETH_ALEN;
  std::copy(mac.begin(), mac.end(), out.sll_addr);
  return out;
}

/// Receives ARP packets or neighbor advertisements. The filter keeps other IPv6 traffic from filling the buffer.
outcome<unique_fd> open_probe_socket(int index, int family) {
  sock_filter advertisements[] = {BPF_STMT(BPF_LD | BPF_B | BPF_ABS, ipv6_protocol_at),
                                  BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, IPPROTO_ICMPV6, 0, 3),
                                  BPF_STMT(BPF_LD | BPF_B | BPF_ABS, ipv6_header_size),
                                  BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ND_NEIGHBOR_ADVERT, 0, 1),
                                  BPF_STMT(BPF_RET | BPF_K, UINT16_MAX),
                                  BPF_STMT(BPF_RET | BPF_K, 0)};
  sock_fprog program{std::size(advertisements), advertisements};
  auto where = link_destination(index, family);
  unique_fd fd{::socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  if (!fd ||
      (family == AF_INET6 && ::setsockopt(fd.get(), SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) < 0) ||
      ::bind(fd.get(), reinterpret_cast<const sockaddr*>(&where), sizeof where) < 0)
    return fail_errno(errno, "Cannot open a socket for the neighbor probe");
  return fd;
}

outcome<void> send_probe(int fd, int index, const mac_bytes& own, const cidr& sender, const cidr& target) {
  bool v4 = target.family == AF_INET;
  auto& t = target.bytes;
  auto data = v4 ? arp_request(own, sender, target) : neighbor_solicitation(target);
  auto to = link_destination(index, target.family,
                             v4 ? mac_bytes{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
                                : mac_bytes{0x33, 0x33, 0xff, t[13], t[14], t[15]});
  // ENOBUFS: the interface has no carrier and dropped the packet.
  if (::sendto(fd, data.data(), data.size(), 0, reinterpret_cast<const sockaddr*>(&to), sizeof to) < 0 &&
      errno != ENOBUFS)
    return fail_errno(errno, "Cannot send the neighbor probe for " + ip_text(target));
  return {};
}

/// The address that the sender of the next packet claims; nullopt if there is no packet or it is too short.
std::optional<cidr> read_claim(int fd, int family) {
  cidr out{family};
  out.prefix = out.width();
  std::array<uint8_t, nd_target_at + 16> data{};
  auto size = ::recv(fd, data.data(), data.size(), MSG_DONTWAIT);
  if (size < static_cast<ssize_t>(family == AF_INET ? arp_size : data.size())) return std::nullopt;
  std::copy_n(data.begin() + (family == AF_INET ? arp_sender_at : nd_target_at), out.width() / 8, out.bytes.begin());
  return out;
}

/// The first of the targets that a neighbor claims within `answer_time`.
std::optional<cidr> await_claim(int arp, int nd, const std::vector<cidr>& targets) {
  using clock = std::chrono::steady_clock;
  for (auto now = clock::now(), end = now + answer_time; now < end; now = clock::now()) {
    pollfd both[] = {{arp, POLLIN, 0}, {nd, POLLIN, 0}};
    ::poll(both, 2, static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(end - now).count()));
    for (auto& claim : {read_claim(arp, AF_INET), read_claim(nd, AF_INET6)})
      if (claim && std::find(targets.begin(), targets.end(), *claim) != targets.end()) return claim;
  }
  return std::nullopt;
}

bool has_neighbors(rtnl_link* link) {
  auto* mac = rtnl_link_get_addr(link);
  return (rtnl_link_get_flags(link) & IFF_UP) != 0 && rtnl_link_get_arptype(link) == ARPHRD_ETHER && mac != nullptr &&
         nl_addr_get_len(mac) == ETH_ALEN;
}

} // namespace

outcome<void> probe_neighbors(const nic_link& nic) {
  if (nic.probed.empty() || nic.parent.empty()) return {};
  auto socket = netlink::open_route_socket();
  if (!socket) return tl::unexpected{socket.error()};
  auto parent = netlink::find_link(socket->get(), nic.parent);
  if (!parent) return tl::unexpected{parent.error()};
  if (!*parent || !has_neighbors(parent->get())) return {};
  auto addresses = netlink::dump_addresses(socket->get());
  if (!addresses) return tl::unexpected{addresses.error()};
  int index = rtnl_link_get_ifindex(parent->get());
  mac_bytes own{};
  std::copy_n(static_cast<const uint8_t*>(nl_addr_get_binary_addr(rtnl_link_get_addr(parent->get()))), ETH_ALEN,
              own.begin());
  auto arp = open_probe_socket(index, AF_INET), nd = open_probe_socket(index, AF_INET6);
  if (!arp || !nd) return tl::unexpected{arp ? nd.error() : arp.error()};
  std::vector<cidr> targets;
  for (auto& text : nic.probed) {
    auto target = parse_ip(text);
    if (!target) return fail(fault::invalid, "Malformed address: " + text);
    int fd = target->family == AF_INET ? arp->get() : nd->get();
    if (auto sent = send_probe(fd, index, own, arp_sender(*addresses, index, *target), *target); !sent) return sent;
    targets.push_back(*target);
  }
  auto taken = await_claim(arp->get(), nd->get(), targets);
  if (!taken) return {};
  return fail(fault::in_use, "Address " + ip_text(*taken) + " is in use on the network of " + nic.parent + "; set " +
                                 (taken->family == AF_INET ? "ipv4" : "ipv6") +
                                 ".neighbor_probe=false to use it anyway");
}

} // namespace troupe
