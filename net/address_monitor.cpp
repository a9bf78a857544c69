#include "net/address_monitor.hpp"

#include "messages/try.hpp"

#include <cstring>
#include <linux/net_namespace.h>
#include <netlink/attr.h>
#include <netlink/msg.h>

namespace troupe {

outcome<address_monitor> address_monitor::open() {
  address_monitor out;
  out.socket_ = TRY(netlink::subscribe(NETLINK_ROUTE, {RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR}));
  int on = 1;
  if (::setsockopt(out.fd(), SOL_NETLINK, NETLINK_LISTEN_ALL_NSID, &on, sizeof on) == 0) return out;
  return fail_errno(errno, "Cannot listen to other network namespaces");
}

int address_monitor::fd() const { return nl_socket_get_fd(socket_.get()); }

address_monitor::changes address_monitor::read() {
  constexpr int messages_max = 256;
  changes out;
  for (int i = 0; i < messages_max; ++i) {
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))];
    msghdr message{.msg_control = control, .msg_controllen = sizeof control};
    if (::recvmsg(fd(), &message, MSG_DONTWAIT) < 0) {
      out.lost = errno == ENOBUFS;
      break;
    }
    const auto* origin = CMSG_FIRSTHDR(&message);
    if (origin == nullptr) continue; // of the host
    int id = 0;
    std::memcpy(&id, CMSG_DATA(origin), sizeof id);
    out.namespaces.insert(id);
  }
  return out;
}

outcome<int> namespace_id_of(pid_t process) {
  auto socket = TRY(netlink::open_route_socket());
  auto pid = static_cast<uint32_t>(process);
  int id = NETNSA_NSID_NOT_ASSIGNED;
  auto read = [&](nlmsghdr* reply) {
    if (auto* found = nlmsg_find_attr(reply, sizeof(rtgenmsg), NETNSA_NSID)) id = nla_get_s32(found);
  };
  int rc = netlink::request{RTM_NEWNSID, 0, rtgenmsg{}}.put(NETNSA_PID, pid).put(NETNSA_NSID, id).send(socket.get());
  if (rc >= 0 || rc == -NLE_EXIST)
    rc = netlink::request{RTM_GETNSID, 0, rtgenmsg{}}.put(NETNSA_PID, pid).send(socket.get(), read);
  return rc < 0 ? netlink::fail_nl(rc, "Cannot identify the instance's network") : outcome<int>{id};
}

} // namespace troupe
