#pragma once

#include "messages/error.hpp"
#include "net/cidr.hpp"

#include <functional>
#include <memory>
#include <netlink/addr.h>
#include <netlink/attr.h>
#include <netlink/cache.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <netlink/route/addr.h>
#include <netlink/route/link.h>
#include <netlink/route/route.h>
#include <netlink/socket.h>
#include <optional>
#include <string>
#include <sys/types.h>
#include <vector>

namespace troupe::netlink {

template <auto Free>
struct freed_by {
  template <class T>
  void operator()(T* object) const {
    Free(object);
  }
};
using socket_ptr = std::unique_ptr<nl_sock, freed_by<nl_socket_free>>;
using cache_ptr = std::unique_ptr<nl_cache, freed_by<nl_cache_free>>;
using link_ptr = std::unique_ptr<rtnl_link, freed_by<rtnl_link_put>>;
using addr_ptr = std::unique_ptr<rtnl_addr, freed_by<rtnl_addr_put>>;
using route_ptr = std::unique_ptr<rtnl_route, freed_by<rtnl_route_put>>;
using nl_addr_ptr = std::unique_ptr<nl_addr, freed_by<nl_addr_put>>;

/// A libnl error (negative), as text: "Cannot do X: Object not found".
tl::unexpected<error> fail_nl(int code, std::string what);
/// libnl's two ways to say that a link is not there.
bool is_gone(int code) noexcept;

/// `protocol`: NETLINK_NETFILTER and so on.
outcome<socket_ptr> open_socket(int protocol);
/// A route socket of the calling thread's network namespace; it stays there when the thread leaves.
outcome<socket_ptr> open_route_socket();
/// One of the network namespace of process `leader`; the calling thread stays where it is.
outcome<socket_ptr> open_route_socket_of(pid_t leader);
/// The same for the namespace that this file stands for.
outcome<socket_ptr> open_route_socket_in(const std::string& namespace_path);
/// All links; all addresses; all routes.
outcome<cache_ptr> dump_links(nl_sock* socket);
outcome<cache_ptr> dump_addresses(nl_sock* socket);
outcome<std::vector<route_ptr>> dump_routes(nl_sock* socket);
/// The link of that name; null: there is none.
outcome<link_ptr> find_link(nl_sock* socket, const std::string& name);
/// The same, but a missing link is `not_found`.
outcome<link_ptr> need_link(nl_sock* socket, const std::string& name);
bool is_bridge(rtnl_link* link) noexcept;
/// Sets a link's alias, which libnl reads and does not write.
outcome<void> set_alias(nl_sock* socket, int index, const std::string& text);

/// What to change of a link. The kernel applies the fields in this order.
struct link_change {
  std::string hwaddr = {};
  uint32_t mtu = 0;
  std::string name = {};
  std::optional<bool> up = {};
  std::optional<int> master = {}; // the index of a bridge; 0: none
};
outcome<void> set_link(nl_sock* socket, rtnl_link* link, const link_change& change);
/// Returns as soon as the link and its name are gone, which is tens of milliseconds before the kernel replies. Returns
/// libnl's error code.
int delete_link(int index);
bool is_up(rtnl_link* link);
std::string alias_of(rtnl_link* link);
/// Empty if it has no Ethernet address.
std::string hwaddr_of(rtnl_link* link);
/// The link with that index; null: there is none.
link_ptr link_at(nl_sock* socket, int index);

using message_reader = std::function<void(nlmsghdr*)>;

/// A request that libnl has no object for.
class request {
public:
  template <class Header>
  request(int type, int flags, Header header) : message_{nlmsg_alloc_simple(type, flags)} {
    good_ = message_ && nlmsg_append(message_.get(), &header, sizeof header, NLMSG_ALIGNTO) == 0;
  }
  template <class Number>
  requires std::is_integral_v<Number> request& put(int type, Number value) {
    return put_bytes(type, &value, sizeof value);
  }
  request& put(int type, const std::string& text) { return put_bytes(type, text.c_str(), text.size() + 1); }
  request& put(int type, const cidr& address) { return put_bytes(type, address.bytes.data(), address.width() / 8); }
  request& put_hwaddr(int type, const std::string& hwaddr);
  request& nest(int type, const std::function<void(request&)>& fill);
  /// Waits for the end of the reply, whose messages go to `read`. Returns libnl's error code.
  int send(nl_sock* socket, const message_reader& read = {});

private:
  request& put_bytes(int type, const void* data, size_t size);

  std::unique_ptr<nl_msg, freed_by<nlmsg_free>> message_;
  bool good_ = false;
};

/// A socket that receives the notifications of these multicast groups.
outcome<socket_ptr> subscribe(int protocol, std::initializer_list<int> groups);
/// Reads the kernel's messages that are waiting, without blocking. False: some were lost.
bool read_waiting(nl_sock* socket, const message_reader& read);
/// Both accept a missing attribute.
std::string text_of(nlattr* attribute);
nlattr* find_nested(nlattr* attribute, int type);

nl_addr_ptr to_nl(const cidr& value);
/// Nothing for other families than IPv4 and IPv6.
std::optional<cidr> from_nl(const nl_addr* value);

/// The objects of a cache: for (auto* link : objects<rtnl_link>(cache)).
template <class T, class Use>
void for_each(const cache_ptr& cache, Use&& use) {
  for (auto* object = nl_cache_get_first(cache.get()); object != nullptr; object = nl_cache_get_next(object))
    use(reinterpret_cast<T*>(object));
}
template <class T, class Use>
void for_each(const std::vector<route_ptr>& routes, Use&& use) {
  for (const auto& route : routes) use(route.get());
}

} // namespace troupe::netlink
