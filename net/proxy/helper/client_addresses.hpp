#pragma once

#include "messages/error.hpp"
#include "net/cidr.hpp"
#include "net/netlink.hpp"

#include <memory>
#include <optional>
#include <sys/socket.h>

namespace troupe::proxy {

struct guest_nic {
  unsigned index = 0;
  cidr address;
};

/// The IPv4 address that stands for a client in the container. An IPv6 client gets one of the reserved 240.0.0.0/8.
/// nullopt: the client uses the host's loopback address or a Unix socket, so it may look local.
std::optional<cidr> shown_address_of(const sockaddr_storage& client);

/// Lets the forwarder connect from its clients' addresses. Routing rules in the container's network namespace deliver
/// the replies to the forwarder, and leave all other traffic to those addresses alone. It needs CAP_NET_ADMIN there.
class client_addresses {
public:
  /// For the network namespace of the calling process.
  static outcome<client_addresses> open();

  /// Call it before the socket connects to the NIC's address. On false, the socket must not be used.
  bool bind_as(int socket, const cidr& client, const guest_nic& nic) const;
  /// Replies reach a connected UDP socket while the result is kept, which must not outlive this object. Null: failed.
  std::shared_ptr<const void> route_replies(int socket) const;

private:
  explicit client_addresses(netlink::socket_ptr routes) : routes_{std::move(routes)} {}

  netlink::socket_ptr routes_;
};

} // namespace troupe::proxy
