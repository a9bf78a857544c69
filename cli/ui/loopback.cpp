#include "cli/ui/loopback.hpp"

#include "cli/web/address.hpp"
#include "cli/web/listener.hpp"

#include <cerrno>
#include <format>
#include <fstream>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sstream>
#include <sys/socket.h>

namespace troupe {
namespace {

outcome<loopback_port> listen_at_both(const std::string& port) {
  auto first = listen_at("127.0.0.1", port);
  if (!first) return fail(first.error().code, first.error().message + " (port " + port + ')');
  loopback_port out{address_of_socket(first->socket.get()).port, {}};
  out.sockets.push_back(std::move(first->socket));
  if (bool has_ipv6 = listen_at("::1", "0").has_value(); !has_ipv6) return out;
  auto second = listen_at("[::1]:" + out.number, "");
  if (!second) return tl::unexpected{second.error()};
  out.sockets.push_back(std::move(second->socket));
  return out;
}

/// As /proc/net/tcp writes it.
std::string in_hexadecimal(const sockaddr_in& address) {
  return std::format("{:08X}:{:04X}", address.sin_addr.s_addr, ntohs(address.sin_port));
}

} // namespace

outcome<loopback_port> listen_on_loopback(const std::string& address) {
  constexpr int tries_max = 10; // a port that is free at one address may be taken at the other
  auto [host, port] = split_address(address.empty() ? "127.0.0.1" : address, "0");
  if (!is_port(port) || (host != "127.0.0.1" && host != "::1" && host != "localhost"))
    return fail(fault::invalid, "Plain HTTP is limited to this host: --listen takes 127.0.0.1:PORT. From other hosts, "
                                "use `ssh -L` or `troupe ui --link NAME`");
  auto out = listen_at_both(port);
  for (int tries = 1; !out && port == "0" && tries < tries_max; ++tries) out = listen_at_both(port);
  return out;
}

std::unique_ptr<connection> connection_of_browser(unique_fd socket) {
  int on = 1; // a key that is typed into a terminal is a few bytes
  ::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return plain_connection(std::move(socket));
}

std::optional<uid_t> owner_of_peer(int socket) {
  sockaddr_in ours{}, theirs{};
  socklen_t our_size = sizeof ours, their_size = sizeof theirs;
  if (::getsockname(socket, reinterpret_cast<sockaddr*>(&ours), &our_size) != 0 || ours.sin_family != AF_INET ||
      ::getpeername(socket, reinterpret_cast<sockaddr*>(&theirs), &their_size) != 0)
    return std::nullopt;
  constexpr std::string_view established = "01"; // a socket that was closed is shown as root's
  std::ifstream table{"/proc/net/tcp"};
  for (std::string line; std::getline(table, line);) {
    std::istringstream row{line};
    std::string number, from, to, state, queues, timer, retransmits;
    uid_t owner = 0;
    if (row >> number >> from >> to >> state >> queues >> timer >> retransmits >> owner && state == established &&
        from == in_hexadecimal(theirs) && to == in_hexadecimal(ours))
      return owner;
  }
  return std::nullopt;
}

} // namespace troupe
