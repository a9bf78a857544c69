#include "backends/instance/application/guest/dhcp_client.hpp"

#include "messages/try.hpp"

#include <arpa/inet.h>
#include <bit>
#include <linux/rtnetlink.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <net/route.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <random>
#include <sys/ioctl.h>

namespace troupe::launch {
namespace {

using namespace std::chrono_literals;

sockaddr socket_address(uint32_t address) { return std::bit_cast<sockaddr>(sockaddr_in{AF_INET, 0, {htonl(address)}}); }

sockaddr_ll broadcast_on(unsigned index) {
  return {AF_PACKET, htons(ETH_P_IP), static_cast<int>(index), 0, 0, ETH_ALEN, {255, 255, 255, 255, 255, 255}};
}

ifreq request_for(const std::string& nic) {
  ifreq out{};
  nic.copy(out.ifr_name, IFNAMSIZ - 1);
  return out;
}

} // namespace

unique_fd watch_links() {
  unique_fd out{socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE)};
  const sockaddr_nl links{AF_NETLINK, 0, 0, RTMGRP_LINK};
  return bind(out.get(), reinterpret_cast<const sockaddr*>(&links), sizeof links) == 0 ? std::move(out) : unique_fd{};
}

std::string address_text(uint32_t address) {
  char text[INET_ADDRSTRLEN];
  address = htonl(address);
  return inet_ntop(AF_INET, &address, text, sizeof text);
}

dhcp_client::dhcp_client(std::string nic, std::string hostname, short metric)
    : nic_{std::move(nic)}, index_{if_nametoindex(nic_.c_str())}, metric_{metric}, query_{.hostname =
                                                                                              std::move(hostname)} {}

outcome<void> dhcp_client::open_socket() {
  socket_.reset(::socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  auto address = broadcast_on(index_);
  auto hardware = request_for(nic_), flags = hardware;
  bool good = ioctl(socket_.get(), SIOCGIFHWADDR, &hardware) == 0 && ioctl(socket_.get(), SIOCGIFFLAGS, &flags) == 0;
  flags.ifr_flags |= IFF_UP;
  if (!good || ioctl(socket_.get(), SIOCSIFFLAGS, &flags) != 0 ||
      bind(socket_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0)
    return fail_errno(errno, "Cannot use DHCP on " + nic_);
  query_.hwaddr.assign(hardware.ifr_hwaddr.sa_data, ETH_ALEN);
  query_.transaction = std::random_device{}();
  return {};
}

// A packet that cannot be sent counts as lost.
std::optional<dhcp_reply> dhcp_client::ask(std::chrono::milliseconds patience) const {
  auto packet = packet_of(query_);
  auto address = broadcast_on(index_);
  sendto(socket_.get(), packet.data(), packet.size(), 0, reinterpret_cast<sockaddr*>(&address), sizeof address);
  pollfd readable{socket_.get(), POLLIN, 0};
  for (auto deadline = clock::now() + patience;
       clock::now() < deadline && poll(&readable, 1, static_cast<int>(patience.count())) > 0;) {
    char bytes[ETH_DATA_LEN];
    auto size = std::max<ssize_t>(recv(socket_.get(), bytes, sizeof bytes, 0), 0);
    auto reply = parse_dhcp_reply({bytes, static_cast<size_t>(size)}, query_);
    if (reply && (reply->type != dhcp_type::offer || query_.type == dhcp_type::discover)) return reply;
  }
  return std::nullopt;
}

// The address 0 removes the present one.
outcome<void> dhcp_client::configure(const dhcp_reply& lease) const {
  auto address = request_for(nic_), netmask = address, mtu = address;
  address.ifr_addr = socket_address(lease.address);
  netmask.ifr_netmask = socket_address(lease.netmask);
  if (ioctl(socket_.get(), SIOCSIFADDR, &address) != 0 ||
      (lease.netmask != 0 && ioctl(socket_.get(), SIOCSIFNETMASK, &netmask) != 0))
    return fail_errno(errno, "Cannot set the address of " + nic_);
  if (ioctl(socket_.get(), SIOCGIFMTU, &mtu) == 0 && lease.mtu >= 576 &&
      static_cast<int>(lease.mtu) < std::exchange(mtu.ifr_mtu, lease.mtu) &&
      ioctl(socket_.get(), SIOCSIFMTU, &mtu) != 0)
    return fail_errno(errno, "Cannot set the MTU of " + nic_);
  if (lease.router == lease_.router && lease.address == lease_.address) return {}; // a VPN may have changed the routes
  auto route = [&](uint32_t to, uint32_t via) {
    rtentry entry{.rt_dst = socket_address(to),
                  .rt_gateway = socket_address(via),
                  .rt_genmask = socket_address(0),
                  .rt_metric = metric_,
                  .rt_dev = address.ifr_name};
    entry.rt_flags = RTF_UP | (via == 0 ? RTF_HOST : RTF_GATEWAY);
    return ioctl(socket_.get(), SIOCADDRT, &entry) == 0 || errno == EEXIST;
  };
  if (lease.router == 0 || route(0, lease.router) || (route(lease.router, 0) && route(0, lease.router))) return {};
  return fail_errno(errno, "Cannot set the default route of " + nic_);
}

// The first packets of a new interface are often lost, so the pauses begin far below those of RFC 2131.
outcome<dhcp_reply> dhcp_client::acquire(std::chrono::seconds patience) {
  TRY(open_socket());
  auto ask_for = [&](uint32_t address, uint32_t server) {
    std::tie(query_.type, query_.wanted, query_.server) =
        std::tuple{address == 0 ? dhcp_type::discover : dhcp_type::request, address, server};
  };
  if (lease_.address != 0 && clock::now() > expires_at_) TRY(configure(lease_ = {}));
  ask_for(lease_.address, 0);
  auto pause = 25ms;
  int refusals = 0;
  for (auto deadline = clock::now() + patience; clock::now() < deadline; pause = std::min(2 * pause, 2000ms)) {
    auto reply = ask(pause);
    if (!reply) continue;
    if (reply->type == dhcp_type::ack && reply->address != 0) {
      TRY(configure(*reply));
      expires_at_ = clock::now() + std::chrono::seconds{std::max(reply->seconds, 10U)};
      return lease_ = *reply;
    }
    reply->type == dhcp_type::offer ? ask_for(reply->address, reply->server) : ask_for(0, 0);
    if (query_.wanted == 0 && ++refusals == 5) break;
  }
  return fail(fault::timed_out, "No DHCP server gives an address to " + nic_);
}

void dhcp_client::keep() {
  const auto changes = watch_links();
  for (bool was_renewed = true;;) {
    socket_.reset(); // it gets a copy of every packet
    const auto pause = std::clamp<clock::duration>((expires_at_ - clock::now()) / 2, 5s, 24h);
    if (pollfd changed{changes.get(), POLLIN, 0}; lease_.address != 0 || !was_renewed)
      poll(&changed, 1, static_cast<int>(pause / 1ms));
    while (recv(changes.get(), nullptr, 0, MSG_DONTWAIT) >= 0) continue;
    if (if_nametoindex(nic_.c_str()) != index_) return;
    auto renewed = acquire(15s);
    if (std::exchange(was_renewed, renewed.has_value()) && !renewed)
      std::fprintf(stderr, "troupe: %s\n", renewed.error().message.c_str());
  }
}

} // namespace troupe::launch
