#pragma once

#include "net/cidr.hpp"

#include <cstring>
#include <netinet/in.h>

namespace troupe {

/// An IP address and a port as the socket calls take them.
struct ip_socket_address {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;

  ip_socket_address() = default;
  ip_socket_address(const cidr& address, uint16_t port) : ip_socket_address{address, port, address.family} {}
  /// An IPv4 address for a socket of the family AF_INET6 is mapped.
  ip_socket_address(const cidr& address, uint16_t port, int family) {
    if (family == AF_INET) {
      sockaddr_in in{.sin_family = AF_INET, .sin_port = htons(port)};
      std::memcpy(&in.sin_addr, address.bytes.data(), sizeof in.sin_addr);
      std::memcpy(&storage, &in, size = sizeof in);
      return;
    }
    sockaddr_in6 in{.sin6_family = AF_INET6, .sin6_port = htons(port)};
    auto bytes = address.family == AF_INET6 ? address.bytes : parse_ip("::ffff:" + ip_text(address))->bytes;
    std::memcpy(&in.sin6_addr, bytes.data(), sizeof in.sin6_addr);
    std::memcpy(&storage, &in, size = sizeof in);
  }

  sockaddr* raw() { return reinterpret_cast<sockaddr*>(&storage); }
  cidr address() const {
    auto& in6 = reinterpret_cast<const sockaddr_in6&>(storage).sin6_addr;
    bool v4 = storage.ss_family == AF_INET, mapped = !v4 && IN6_IS_ADDR_V4MAPPED(&in6);
    cidr out{v4 || mapped ? AF_INET : AF_INET6};
    out.prefix = out.width();
    const void* bytes = in6.s6_addr + (mapped ? 12 : 0);
    if (v4) bytes = &reinterpret_cast<const sockaddr_in&>(storage).sin_addr;
    std::memcpy(out.bytes.data(), bytes, out.width() / 8);
    return out;
  }
};

} // namespace troupe
