#include "cli/web/listener.hpp"

#include "cli/web/address.hpp"

#include <cerrno>
#include <memory>
#include <netdb.h>
#include <sys/socket.h>

namespace troupe {
namespace {

/// How clients may say it: an address of this host, if the socket has all.
std::string shown_place(int socket) {
  auto bound = address_of_socket(socket);
  if (bound.is_wildcard()) {
    auto here = host_addresses();
    bound.host = here.empty() ? "127.0.0.1" : here.front().ip;
  }
  return bound.text();
}

outcome<unique_fd> bind_to(const addrinfo& where, const std::string& shown) {
  unique_fd out{::socket(where.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
  int on = 1, off = 0;
  if (out) ::setsockopt(out.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (out && where.ai_family == AF_INET6) ::setsockopt(out.get(), IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
  if (!out || ::bind(out.get(), where.ai_addr, where.ai_addrlen) != 0 || ::listen(out.get(), SOMAXCONN) != 0)
    return fail_errno(errno, "Cannot listen on " + shown);
  return out;
}

} // namespace

outcome<listener> listen_at(const std::string& address, const std::string& default_port) {
  auto [host, port] = split_address(address, default_port);
  addrinfo wish{}, *found = nullptr;
  wish.ai_flags = AI_PASSIVE | AI_NUMERICHOST | AI_NUMERICSERV;
  wish.ai_socktype = SOCK_STREAM;
  if (!is_port(port) || ::getaddrinfo(host.empty() ? "::" : host.c_str(), port.c_str(), &wish, &found) != 0)
    return fail(fault::invalid, "\"" + address + "\" is not a listen address: use IP:PORT, IP or :PORT");
  std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> all{found, ::freeaddrinfo};
  auto socket = bind_to(*found, address);
  if (!socket && host.empty()) return listen_at("0.0.0.0:" + port, default_port); // a host without IPv6
  if (!socket) return tl::unexpected{socket.error()};
  auto shown = shown_place(socket->get());
  return listener{std::move(*socket), std::move(shown)};
}

} // namespace troupe
