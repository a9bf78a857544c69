#include "net/zones/helper/zone_server.hpp"

#include "net/socket_address.hpp"
#include "net/zones/helper/responder.hpp"

#include <algorithm>

namespace troupe::dns {
namespace {

constexpr size_t connections_max = 128, query_bytes_max = 4096;
constexpr std::chrono::seconds connection_patience{10};
constexpr std::chrono::milliseconds first_notify_pause{250};
constexpr int notify_attempts = 8; // then the secondary's refresh timer takes over

outcome<unique_fd> bound_socket(const cidr& address, uint16_t port, int type) {
  unique_fd out{::socket(address.family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  auto set = [&](int level, int option, int value) { ::setsockopt(out.get(), level, option, &value, sizeof value); };
  set(IPPROTO_IP, IP_FREEBIND, 1);
  set(IPPROTO_IPV6, IPV6_V6ONLY, 0);
  if (type == SOCK_STREAM) set(SOL_SOCKET, SO_REUSEADDR, 1);
  if (type == SOCK_DGRAM)
    address.family == AF_INET ? set(IPPROTO_IP, IP_PKTINFO, 1) : set(IPPROTO_IPV6, IPV6_RECVPKTINFO, 1);
  ip_socket_address name{address, port};
  if (!out || ::bind(out.get(), name.raw(), name.size) != 0 || (type == SOCK_STREAM && ::listen(out.get(), 64) != 0))
    return fail_errno(errno, "Cannot listen on " + ip_text(address) + " port " + std::to_string(port));
  return out;
}

} // namespace

outcome<void> zone_server::listen(const cidr& address, uint16_t port) {
  auto udp = bound_socket(address, port, SOCK_DGRAM), tcp = bound_socket(address, port, SOCK_STREAM);
  if (!udp || !tcp) return tl::unexpected{(udp ? tcp : udp).error()};
  listeners_.push_back({address, std::move(*udp), std::move(*tcp)});
  return {};
}

void zone_server::replace_zones(zone_map zones) {
  std::swap(zones, zones_);
  auto is_changed = [&](const std::string& name) {
    auto before = zones.find(name), now = zones_.find(name);
    return before == zones.end() || now == zones_.end() || before->second.serial() != now->second.serial() ||
           before->second.peers != now->second.peers;
  };
  std::erase_if(notifications_, [&](auto& it) { return is_changed(it.zone); });
  for (auto& [name, content] : zones_)
    for (auto& to : content.peers)
      if (to.address && is_changed(name)) notifications_.push_back({name, to, ldns_get_random()});
}

// The reply leaves from the address that the query was sent to: the kernel's packet information goes back with it.
void zone_server::serve_datagram(int socket) {
  char query[query_bytes_max];
  alignas(cmsghdr) char control[128];
  ip_socket_address from;
  iovec data{query, sizeof query};
  msghdr message{from.raw(), from.size, &data, 1, control, sizeof control, 0};
  auto size = ::recvmsg(socket, &message, 0);
  if (size <= 0) return;
  std::string_view bytes{query, static_cast<size_t>(size)};
  if (auto id = acknowledged_id(bytes))
    std::erase_if(notifications_, [&](auto& it) { return it.id == id && it.to.address == from.address(); });
  for (auto& reply : respond(zones_, bytes, from.address(), false)) {
    data = {reply.data(), reply.size()};
    ::sendmsg(socket, &message, 0);
  }
}

// Idle connections of others cannot lock out a secondary: the oldest one makes way.
void zone_server::accept_connection(int socket) {
  ip_socket_address from;
  unique_fd accepted{::accept4(socket, from.raw(), &from.size, SOCK_CLOEXEC | SOCK_NONBLOCK)};
  if (!accepted) return;
  if (connections_.size() == connections_max)
    connections_.erase(std::ranges::min_element(connections_, {}, [](auto& it) {
      return std::pair{!it.unsent.empty(), it.deadline};
    }));
  connections_.push_back({std::move(accepted), from.address(), clock::now() + connection_patience});
}

// Each message has its length in front. False: the connection has ended.
bool zone_server::serve_connection(connection& it) {
  if (!it.unsent.empty()) {
    auto sent = ::send(it.socket.get(), it.unsent.data(), it.unsent.size(), MSG_NOSIGNAL);
    if (sent < 0) return errno == EAGAIN;
    it.unsent.erase(0, static_cast<size_t>(sent));
    it.deadline = clock::now() + connection_patience;
    return true;
  }
  auto expected = [&] { return it.received.size() < 2 ? 2 : 2 + size_t{ldns_read_uint16(it.received.data())}; };
  char block[query_bytes_max];
  if (expected() > sizeof block) return false;
  auto got = ::recv(it.socket.get(), block, expected() - it.received.size(), 0);
  if (got <= 0) return got < 0 && errno == EAGAIN;
  it.received.append(block, static_cast<size_t>(got));
  if (it.received.size() < expected()) return true;
  for (auto& reply : respond(zones_, std::string_view{it.received}.substr(2), it.client, true))
    it.unsent.append({static_cast<char>(reply.size() >> 8), static_cast<char>(reply.size())}) += reply;
  it.received.clear();
  return !it.unsent.empty();
}

void zone_server::send_notifications() {
  for (auto& it : notifications_) {
    if (it.due > clock::now()) continue;
    it.due = clock::now() + first_notify_pause * (1 << it.attempts++);
    auto message = notify_message(zones_.at(it.zone), it.to, it.id);
    for (auto& [address, udp, tcp] : listeners_) {
      bool is_dual = address.family == AF_INET6 && address.bytes == cidr{}.bytes;
      if (it.to.port == 0 || (!is_dual && address.family != it.to.address->family)) continue;
      ip_socket_address to{*it.to.address, it.to.port, address.family};
      ::sendto(udp.get(), message.data(), message.size(), 0, to.raw(), to.size);
    }
  }
  std::erase_if(notifications_, [](auto& it) { return it.attempts == notify_attempts; });
}

int zone_server::milliseconds_to_wait() const {
  auto next = clock::time_point::max();
  for (auto& it : notifications_) next = std::min(next, it.due);
  for (auto& it : connections_) next = std::min(next, it.deadline);
  if (next == clock::time_point::max()) return -1;
  return static_cast<int>(
      std::max<int64_t>(0, std::chrono::ceil<std::chrono::milliseconds>(next - clock::now()).count()));
}

void zone_server::run(int interrupt) {
  for (;;) {
    send_notifications();
    std::vector<pollfd> watched{{interrupt, POLLIN, 0}};
    for (auto& it : connections_)
      watched.push_back({it.socket.get(), static_cast<short>(it.unsent.empty() ? POLLIN : POLLOUT), 0});
    for (auto& it : listeners_) watched.insert(watched.end(), {{it.udp.get(), POLLIN, 0}, {it.tcp.get(), POLLIN, 0}});
    ::poll(watched.data(), watched.size(), milliseconds_to_wait());
    size_t next = 0;
    auto is_ready = [&] { return watched[next++].revents != 0; };
    if (is_ready()) return;
    for (auto it = connections_.begin(); it != connections_.end();)
      it = (!is_ready() || serve_connection(*it)) && it->deadline > clock::now() ? std::next(it)
                                                                                 : connections_.erase(it);
    for (auto& it : listeners_) {
      if (is_ready()) serve_datagram(it.udp.get());
      if (is_ready()) accept_connection(it.tcp.get());
    }
  }
}

} // namespace troupe::dns
