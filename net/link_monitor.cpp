#include "net/link_monitor.hpp"

#include "messages/try.hpp"

#include <linux/neighbour.h>
#include <linux/netconf.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <utility>

namespace troupe {
namespace {

template <class Header>
const Header& header_of(nlmsghdr* message) {
  return *static_cast<const Header*>(nlmsg_data(message));
}

template <class Header>
uint32_t number_in(nlmsghdr* message, int type, uint32_t missing = 0) {
  auto* attribute = nlmsg_find_attr(message, sizeof(Header), type);
  return attribute ? nla_get_u32(attribute) : missing;
}

// The index of the interface that has lost something; 0: the message is about something else.
uint32_t index_of_removal(nlmsghdr* it) {
  if (it->nlmsg_type == RTM_DELADDR) return header_of<ifaddrmsg>(it).ifa_index;
  if (it->nlmsg_type == RTM_DELROUTE) return number_in<rtmsg>(it, RTA_OIF);
  if (it->nlmsg_type == RTM_NEWNETCONF && number_in<netconfmsg>(it, NETCONFA_FORWARDING, 1) == 0)
    return number_in<netconfmsg>(it, NETCONFA_IFINDEX);
  if (it->nlmsg_type != RTM_DELNEIGH) return 0;
  auto& neighbor = header_of<ndmsg>(it);
  bool configured = (neighbor.ndm_state & NUD_PERMANENT) != 0 || (neighbor.ndm_flags & NTF_PROXY) != 0;
  return configured && (neighbor.ndm_flags & NTF_MASTER) == 0 ? static_cast<uint32_t>(neighbor.ndm_ifindex) : 0;
}

} // namespace

outcome<link_monitor> link_monitor::open() {
  link_monitor out;
  out.socket_ = TRY(netlink::subscribe(NETLINK_ROUTE, {RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR,
                                                       RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_ROUTE, RTNLGRP_NEIGH,
                                                       RTNLGRP_IPV4_NETCONF, RTNLGRP_IPV6_NETCONF}));
  TRY(out.read_all_links());
  return out;
}

outcome<void> link_monitor::read_all_links() {
  auto socket = TRY(netlink::open_route_socket());
  links_.clear();
  std::vector<link_event> ignored;
  int rc = netlink::request{RTM_GETLINK, NLM_F_DUMP, ifinfomsg{}}
               .put(IFLA_EXT_MASK, uint32_t{RTEXT_FILTER_SKIP_STATS})
               .send(socket.get(), [&](nlmsghdr* message) { read_link(message, ignored); });
  // A change that interrupts the dump is reported to our subscription as well.
  return rc < 0 && rc != -NLE_DUMP_INTR ? netlink::fail_nl(rc, "Cannot list links") : outcome<void>{};
}

void link_monitor::read_link(nlmsghdr* message, std::vector<link_event>& out) {
  auto& header = header_of<ifinfomsg>(message);
  if (header.ifi_family != AF_UNSPEC) return; // a bridge's report about its port
  link_state now{netlink::text_of(nlmsg_find_attr(message, sizeof header, IFLA_IFNAME)),
                 {},
                 number_in<ifinfomsg>(message, IFLA_MASTER),
                 number_in<ifinfomsg>(message, IFLA_MTU),
                 (header.ifi_flags & IFF_UP) != 0,
                 (header.ifi_flags & IFF_RUNNING) != 0};
  if (auto* address = nlmsg_find_attr(message, sizeof header, IFLA_ADDRESS))
    now.hwaddr.assign(static_cast<const char*>(nla_data(address)), static_cast<size_t>(nla_len(address)));
  if (message->nlmsg_type == RTM_DELLINK) {
    links_.erase(header.ifi_index);
    return out.push_back({now.name, link_changed});
  }
  auto before = std::exchange(links_[header.ifi_index], now);
  if (std::exchange(before.carrier, now.carrier) != now.carrier) out.push_back({now.name, carrier_changed});
  if (before == now) return;
  out.push_back({now.name, link_changed});
  if (!before.name.empty() && before.name != now.name) out.push_back({before.name, link_changed});
  if (auto bridge = links_.find(static_cast<int>(now.master)); bridge != links_.end() && before.master != now.master)
    out.push_back({bridge->second.name, port_added, now.name});
}

link_monitor::changes link_monitor::read() {
  changes out;
  out.lost = !netlink::read_waiting(socket_.get(), [&](nlmsghdr* message) {
    if (message->nlmsg_type == RTM_NEWLINK || message->nlmsg_type == RTM_DELLINK) return read_link(message, out.events);
    if (auto at = links_.find(static_cast<int>(index_of_removal(message))); at != links_.end())
      out.events.push_back({at->second.name, route_removed});
  });
  if (out.lost) static_cast<void>(read_all_links()); // after a failure, each link counts as new at its next change
  return out;
}

} // namespace troupe
