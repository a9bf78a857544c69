#include "net/netlink.hpp"

#include "messages/unique_fd.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <future>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netlink/attr.h>
#include <netlink/errno.h>
#include <netlink/msg.h>
#include <netlink/route/route.h>
#include <poll.h>
#include <sched.h>
#include <sys/eventfd.h>
#include <system_error>
#include <thread>
#include <vector>

namespace troupe::netlink {
namespace {

template <class Allocate>
outcome<cache_ptr> dump(const char* what, Allocate&& allocate) {
  nl_cache* cache = nullptr;
  if (int rc = allocate(&cache); rc < 0) return fail_nl(rc, std::string{"Cannot list "} + what);
  return cache_ptr{cache};
}

} // namespace

tl::unexpected<error> fail_nl(int code, std::string what) {
  return fail(is_gone(code) ? fault::not_found : fault::backend_failed, what + ": " + nl_geterror(code));
}

bool is_gone(int code) noexcept { return code == -NLE_OBJ_NOTFOUND || code == -NLE_NODEV; }

outcome<socket_ptr> open_socket(int protocol) {
  socket_ptr socket{nl_socket_alloc()};
  if (!socket) return fail(fault::backend_failed, "Cannot allocate a netlink socket");
  if (int rc = nl_connect(socket.get(), protocol); rc < 0) return fail_nl(rc, "Cannot open a netlink socket");
  return socket;
}

outcome<socket_ptr> open_route_socket() { return open_socket(NETLINK_ROUTE); }

outcome<socket_ptr> open_route_socket_of(pid_t leader) {
  return open_route_socket_in("/proc/" + std::to_string(leader) + "/ns/net");
}

outcome<socket_ptr> open_route_socket_in(const std::string& namespace_path) {
  unique_fd space{open(namespace_path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!space) return fail_errno(errno, "Cannot open the network namespace " + namespace_path);
  outcome<socket_ptr> socket = fail(fault::internal, "No socket was created");
  // A socket belongs for ever to the namespace it was made in, so only its making has to happen inside: in a thread
  // that ends there. The way back, which could fail and leave a worker in an instance's namespace, is not needed.
  try {
    std::thread{[&] {
      if (setns(space.get(), CLONE_NEWNET) != 0)
        socket = fail_errno(errno, "Cannot enter the network namespace");
      else
        socket = open_route_socket();
    }}.join();
  } catch (const std::system_error&) {
    return fail(fault::backend_failed, "Cannot start a thread to enter an instance's network");
  }
  return socket;
}

outcome<cache_ptr> dump_links(nl_sock* socket) {
  return dump("links", [&](nl_cache** out) { return rtnl_link_alloc_cache(socket, AF_UNSPEC, out); });
}

outcome<cache_ptr> dump_addresses(nl_sock* socket) {
  return dump("addresses", [&](nl_cache** out) { return rtnl_addr_alloc_cache(socket, out); });
}

// libnl's cache keeps only one of the routes with the same destination and metric, whatever their interfaces.
outcome<std::vector<route_ptr>> dump_routes(nl_sock* socket) {
  std::vector<route_ptr> out;
  int rc = request{RTM_GETROUTE, NLM_F_DUMP, rtmsg{}}.send(socket, [&](nlmsghdr* message) {
    if (rtnl_route* route = nullptr; rtnl_route_parse(message, &route) >= 0) out.emplace_back(route);
  });
  if (rc < 0) return fail_nl(rc, "Cannot list routes");
  return out;
}

outcome<link_ptr> find_link(nl_sock* socket, const std::string& name) {
  rtnl_link* link = nullptr;
  int rc = rtnl_link_get_kernel(socket, 0, name.c_str(), &link);
  if (rc < 0 && !is_gone(rc)) return fail_nl(rc, "Cannot read interface " + name);
  return link_ptr{rc < 0 ? nullptr : link};
}

outcome<void> set_alias(nl_sock* socket, int index, const std::string& text) {
  int rc = request{RTM_SETLINK, 0, ifinfomsg{.ifi_index = index}}.put(IFLA_IFALIAS, text).send(socket);
  return rc < 0 ? fail_nl(rc, "Cannot set the alias of an interface") : outcome<void>{};
}

outcome<link_ptr> need_link(nl_sock* socket, const std::string& name) {
  auto link = find_link(socket, name);
  if (link && !*link) return fail(fault::not_found, "There is no interface " + name, name);
  return link;
}

bool is_bridge(rtnl_link* link) noexcept {
  const char* type = rtnl_link_get_type(link);
  return type != nullptr && std::strcmp(type, "bridge") == 0;
}

outcome<void> set_link(nl_sock* socket, rtnl_link* link, const link_change& change) {
  request it{RTM_SETLINK, 0,
             ifinfomsg{.ifi_index = rtnl_link_get_ifindex(link),
                       .ifi_flags = change.up == true ? unsigned{IFF_UP} : 0,
                       .ifi_change = change.up ? unsigned{IFF_UP} : 0}};
  if (!change.hwaddr.empty()) it.put_hwaddr(IFLA_ADDRESS, change.hwaddr);
  if (change.mtu > 0) it.put(IFLA_MTU, change.mtu);
  if (!change.name.empty()) it.put(IFLA_IFNAME, change.name);
  if (change.master) it.put(IFLA_MASTER, *change.master);
  int rc = it.send(socket);
  return rc < 0 ? fail_nl(rc, std::string{"Cannot change interface "} + rtnl_link_get_name(link)) : outcome<void>{};
}

bool is_up(rtnl_link* link) { return (rtnl_link_get_flags(link) & IFF_UP) != 0; }

std::string alias_of(rtnl_link* link) {
  auto* alias = rtnl_link_get_ifalias(link);
  return alias == nullptr ? "" : alias;
}

std::string hwaddr_of(rtnl_link* link) {
  auto* address = rtnl_link_get_addr(link);
  if (address == nullptr || nl_addr_get_len(address) != 6 || nl_addr_iszero(address)) return {};
  char text[32];
  return nl_addr2str(address, text, sizeof text);
}

link_ptr link_at(nl_sock* socket, int index) {
  rtnl_link* link = nullptr;
  return link_ptr{index > 0 && rtnl_link_get_kernel(socket, index, nullptr, &link) >= 0 ? link : nullptr};
}

request& request::put_bytes(int type, const void* data, size_t size) {
  good_ = good_ && nla_put(message_.get(), type, static_cast<int>(size), data) == 0;
  return *this;
}

request& request::put_hwaddr(int type, const std::string& hwaddr) {
  nl_addr* parsed = nullptr;
  good_ = good_ && nl_addr_parse(hwaddr.c_str(), AF_LLC, &parsed) == 0;
  nl_addr_ptr owned{parsed};
  return good_ ? put_bytes(type, nl_addr_get_binary_addr(parsed), nl_addr_get_len(parsed)) : *this;
}

request& request::nest(int type, const std::function<void(request&)>& fill) {
  auto* start = good_ ? nla_nest_start(message_.get(), type) : nullptr;
  good_ = start != nullptr;
  fill(*this);
  if (good_) nla_nest_end(message_.get(), start);
  return *this;
}

int request::send(nl_sock* socket, const message_reader& read) {
  if (!good_) return -NLE_INVAL;
  if (int rc = nl_send_auto(socket, message_.get()); rc < 0) return rc;
  struct reply {
    const message_reader& read;
    bool ended = false;
  } state{read};
  auto on_message = [](nl_msg* message, void* to) -> int {
    if (auto& reader = static_cast<reply*>(to)->read) reader(nlmsg_hdr(message));
    return NL_OK;
  };
  auto on_end = [](nl_msg*, void* to) -> int {
    static_cast<reply*>(to)->ended = true;
    return NL_STOP;
  };
  std::unique_ptr<nl_cb, freed_by<nl_cb_put>> handlers{nl_cb_alloc(NL_CB_DEFAULT)};
  if (!handlers) return -NLE_NOMEM;
  nl_cb_set(handlers.get(), NL_CB_VALID, NL_CB_CUSTOM, on_message, &state);
  for (auto end : {NL_CB_ACK, NL_CB_FINISH}) nl_cb_set(handlers.get(), end, NL_CB_CUSTOM, on_end, &state);
  int rc = 0;
  while (rc >= 0 && !state.ended) rc = nl_recvmsgs(socket, handlers.get());
  return rc;
}

outcome<socket_ptr> subscribe(int protocol, std::initializer_list<int> groups) {
  constexpr int buffer_bytes = 16 << 20; // a limit: the kernel allocates only what is waiting
  auto socket = open_socket(protocol);
  if (!socket) return socket;
  int fd = nl_socket_get_fd(socket->get());
  if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &buffer_bytes, sizeof buffer_bytes) != 0)
    setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof buffer_bytes);
  for (int group : groups)
    if (int rc = nl_socket_add_membership(socket->get(), group); rc < 0)
      return fail_nl(rc, "Cannot subscribe to the kernel's network events");
  return socket;
}

int delete_link(int index) {
  auto events = subscribe(NETLINK_ROUTE, {RTNLGRP_LINK});
  auto socket = open_route_socket();
  if (!events || !socket) return -NLE_BAD_SOCK;
  auto replied = std::make_shared<unique_fd>(::eventfd(0, EFD_CLOEXEC));
  std::promise<int> code;
  auto result = code.get_future();
  std::thread{[index, replied, code = std::move(code), socket = std::move(*socket)]() mutable {
    code.set_value(request{RTM_DELLINK, 0, ifinfomsg{.ifi_index = index}}.send(socket.get()));
    ::eventfd_write(replied->get(), 1);
  }}.detach();
  bool gone = false;
  auto note = [&](nlmsghdr* message) {
    auto* link = static_cast<ifinfomsg*>(nlmsg_data(message));
    gone |= message->nlmsg_type == RTM_DELLINK && link->ifi_family == AF_UNSPEC && link->ifi_index == index;
  };
  pollfd sources[] = {{nl_socket_get_fd(events->get()), POLLIN, 0}, {replied->get(), POLLIN, 0}};
  while (!gone && *replied && ::poll(sources, 2, -1) > 0 && sources[1].revents == 0) read_waiting(events->get(), note);
  return gone ? 0 : result.get();
}

bool read_waiting(nl_sock* socket, const message_reader& read) {
  alignas(nlmsghdr) char buffer[32 << 10];
  bool complete = true;
  for (;;) {
    sockaddr_nl from{};
    socklen_t length = sizeof from;
    auto size = static_cast<int>(recvfrom(nl_socket_get_fd(socket), buffer, sizeof buffer, MSG_DONTWAIT,
                                          reinterpret_cast<sockaddr*>(&from), &length));
    if (size < 0 && errno != EINTR && errno != ENOBUFS) return complete;
    if (size < 0 && errno == ENOBUFS) complete = false;
    for (auto* it = reinterpret_cast<nlmsghdr*>(buffer); from.nl_pid == 0 && nlmsg_ok(it, size);
         it = nlmsg_next(it, &size))
      if (it->nlmsg_type >= NLMSG_MIN_TYPE) read(it);
  }
}

std::string text_of(nlattr* attribute) {
  if (attribute == nullptr) return {};
  auto* text = static_cast<const char*>(nla_data(attribute));
  return {text, strnlen(text, static_cast<size_t>(nla_len(attribute)))};
}

nlattr* find_nested(nlattr* attribute, int type) {
  return attribute ? nla_find(static_cast<nlattr*>(nla_data(attribute)), nla_len(attribute), type) : nullptr;
}

nl_addr_ptr to_nl(const cidr& value) {
  nl_addr_ptr out{nl_addr_build(value.family, value.bytes.data(), value.width() / 8)};
  if (out) nl_addr_set_prefixlen(out.get(), static_cast<int>(value.prefix));
  return out;
}

std::optional<cidr> from_nl(const nl_addr* value) {
  if (value == nullptr) return {};
  cidr out;
  out.family = nl_addr_get_family(value);
  if (out.family != AF_INET && out.family != AF_INET6) return {};
  out.prefix = nl_addr_get_prefixlen(value);
  // A default route has a destination without bytes.
  std::memcpy(out.bytes.data(), nl_addr_get_binary_addr(value), std::min<size_t>(nl_addr_get_len(value), 16));
  return out;
}

} // namespace troupe::netlink
