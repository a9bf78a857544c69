#include "net/guest_namespace.hpp"

#include "messages/unique_fd.hpp"

#include <fcntl.h>
#include <linux/net_namespace.h>
#include <linux/rtnetlink.h>

namespace troupe {

outcome<int> host_namespace_id(nl_sock* inside) {
  unique_fd host{::open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC)};
  std::unique_ptr<nl_msg, netlink::freed_by<nlmsg_free>> request{nlmsg_alloc_simple(RTM_GETNSID, 0)};
  rtgenmsg any{};
  if (!host || !request || nlmsg_append(request.get(), &any, sizeof any, NLMSG_ALIGNTO) < 0 ||
      nla_put_u32(request.get(), NETNSA_FD, static_cast<uint32_t>(host.get())) < 0)
    return fail(fault::backend_failed, "Cannot allocate a message");
  int id = -1;
  auto read = [](nl_msg* reply, void* into) -> int {
    if (auto* found = nlmsg_find_attr(nlmsg_hdr(reply), sizeof(rtgenmsg), NETNSA_NSID))
      *static_cast<int*>(into) = static_cast<int32_t>(nla_get_u32(found));
    return NL_OK;
  };
  nl_socket_modify_cb(inside, NL_CB_VALID, NL_CB_CUSTOM, read, &id);
  int rc = nl_send_auto(inside, request.get());
  if (rc >= 0) rc = nl_recvmsgs_default(inside); // the answer
  if (rc >= 0) rc = nl_wait_for_ack(inside);
  nl_socket_modify_cb(inside, NL_CB_VALID, NL_CB_DEFAULT, nullptr, nullptr);
  if (rc < 0) return netlink::fail_nl(rc, "Cannot get the host's network namespace");
  return id;
}

bool is_tied_to_host(rtnl_link* link, int host_id) {
  int32_t id = -1;
  return host_id >= 0 && rtnl_link_get_link_netnsid(link, &id) == 0 && id == host_id;
}

std::string_view kind_of_link(rtnl_link* link) {
  const auto* kind = rtnl_link_get_type(link);
  return kind == nullptr ? std::string_view{} : kind;
}

outcome<void> move_link_to_host(nl_sock* inside, rtnl_link* link, const std::string& name_on_host) {
  const unique_fd host{::open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC)};
  const int code = netlink::request{RTM_SETLINK, 0, ifinfomsg{.ifi_index = rtnl_link_get_ifindex(link)}}
                       .put(IFLA_NET_NS_FD, static_cast<uint32_t>(host.get()))
                       .put(IFLA_IFNAME, name_on_host)
                       .send(inside);
  if (code < 0) return netlink::fail_nl(code, "Cannot move " + name_on_host + " back to the host");
  return {};
}

} // namespace troupe
