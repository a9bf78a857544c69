#include "net/nic.hpp"

#include "messages/try.hpp"
#include "messages/unique_fd.hpp"
#include "net/guest_links.hpp"
#include "net/link_use.hpp"
#include "net/links.hpp"
#include "net/moved_interfaces.hpp"
#include "net/names.hpp"
#include "net/netlink.hpp"
#include "net/nic_routes.hpp"
#include "net/nic_settings.hpp"
#include "net/ovn/uplink_links.hpp"
#include "net/routes.hpp"
#include "net/vlan.hpp"

#include <algorithm>
#include <fcntl.h>
#include <fstream>
#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netlink/errno.h>
#include <netlink/route/link/ipvlan.h>
#include <netlink/route/link/macvlan.h>
#include <netlink/route/link/veth.h>
#include <netlink/route/qdisc.h>
#include <netlink/route/qdisc/tbf.h>
#include <unistd.h>

namespace troupe {
namespace {

using netlink::fail_nl;
using netlink::link_ptr;
using qdisc_ptr = std::unique_ptr<rtnl_qdisc, netlink::freed_by<rtnl_qdisc_put>>;

constexpr uint64_t burst_min = 64 << 10, rate_max = INT32_MAX; // bytes; libnl's numbers are ints

outcome<void> set_hwaddr(rtnl_link* link, const std::string& hwaddr) {
  if (hwaddr.empty()) return {};
  nl_addr* out = nullptr;
  if (!is_hwaddr(hwaddr) || nl_addr_parse(hwaddr.c_str(), AF_LLC, &out) < 0)
    return fail(fault::invalid, "The MAC address " + hwaddr + " is malformed");
  netlink::nl_addr_ptr address{out};
  rtnl_link_set_addr(link, out);
  return {};
}

outcome<void> fill_inside(rtnl_link* link, const nic_link& nic, pid_t leader) {
  rtnl_link_set_name(link, nic.name.c_str());
  if (nic.mtu > 0) rtnl_link_set_mtu(link, nic.mtu);
  rtnl_link_set_ns_pid(link, leader);
  return set_hwaddr(link, nic.hwaddr);
}

outcome<void> add_veth(nl_sock* socket, const nic_link& nic, pid_t leader) {
  link_ptr pair{rtnl_link_veth_alloc()};
  if (!pair) return fail(fault::backend_failed, "Cannot allocate a link");
  rtnl_link_set_name(pair.get(), nic.host_name.c_str());
  auto mtu = TRY(mtu_of(nic));
  if (nic.what == nic_kind::bridged) {
    auto bridge = TRY(netlink::need_link(socket, nic.parent));
    rtnl_link_set_master(pair.get(), rtnl_link_get_ifindex(bridge.get()));
  }
  if (auto outside = TRY(host_end_mtu(nic))) rtnl_link_set_mtu(pair.get(), outside);
  link_ptr inside{rtnl_link_veth_get_peer(pair.get())};
  auto card = nic;
  card.mtu = mtu;
  TRY(fill_inside(inside.get(), card, leader));
  if (int rc = rtnl_link_add(socket, pair.get(), NLM_F_CREATE | NLM_F_EXCL); rc < 0)
    return fail_nl(rc, "Cannot create the NIC " + nic.name + " (" + nic.host_name + " on the host)");
  return {};
}

outcome<void> add_macvlan(nl_sock* socket, const nic_link& nic, pid_t leader) {
  auto parent = TRY(netlink::need_link(socket, nic.parent));
  link_ptr card{rtnl_link_macvlan_alloc()};
  if (!card) return fail(fault::backend_failed, "Cannot allocate a link");
  rtnl_link_set_link(card.get(), rtnl_link_get_ifindex(parent.get()));
  rtnl_link_macvlan_set_mode(card.get(), rtnl_link_macvlan_str2mode("bridge"));
  TRY(fill_inside(card.get(), nic, leader));
  if (int rc = rtnl_link_add(socket, card.get(), NLM_F_CREATE | NLM_F_EXCL); rc < 0)
    return fail_nl(rc, "Cannot create the NIC " + nic.name + " on " + nic.parent);
  return {};
}

outcome<void> add_ipvlan(nl_sock* socket, const nic_link& nic, pid_t leader) {
  auto parent = TRY(netlink::need_link(socket, nic.parent));
  link_ptr card{rtnl_link_ipvlan_alloc()};
  if (!card) return fail(fault::backend_failed, "Cannot allocate a link");
  rtnl_link_set_link(card.get(), rtnl_link_get_ifindex(parent.get()));
  // libnl's names of the modes are older than l3s.
  rtnl_link_ipvlan_set_mode(card.get(), nic.mode == "l2" ? IPVLAN_MODE_L2 : IPVLAN_MODE_L3S);
  TRY(fill_inside(card.get(), nic, leader));
  int rc = rtnl_link_add(socket, card.get(), NLM_F_CREATE | NLM_F_EXCL);
  if (rc == -NLE_OPNOTSUPP) return fail(fault::unsupported, "The kernel of this host has no ipvlan");
  return rc < 0 ? fail_nl(rc, "Cannot create the NIC " + nic.name + " on " + nic.parent) : outcome<void>{};
}

outcome<void> move_in(nl_sock* socket, const nic_link& nic, pid_t leader) {
  auto card = TRY(netlink::need_link(socket, nic.parent));
  TRY(hold_container_namespace(nic, leader));
  link_ptr change{rtnl_link_alloc()};
  rtnl_link_set_name(change.get(), nic.name.c_str());
  rtnl_link_set_ns_pid(change.get(), leader);
  if (int rc = rtnl_link_change(socket, card.get(), change.get(), 0); rc < 0)
    return fail_nl(rc, "Cannot move " + nic.parent + " into the instance");
  return record_interface_arrival(nic, leader);
}

outcome<void> raise(nl_sock* socket, const std::string& name) {
  auto link = TRY(netlink::need_link(socket, name));
  link_ptr change{rtnl_link_alloc()};
  rtnl_link_set_flags(change.get(), IFF_UP);
  if (int rc = rtnl_link_change(socket, link.get(), change.get(), 0); rc < 0)
    return fail_nl(rc, "Cannot bring up " + name);
  return {};
}

/// Inside an instance, where all routes are its own. `via` empty: directly on the link.
outcome<void> set_route(nl_sock* socket, const std::string& to, const std::string& via, int index) {
  auto target = TRY(parse_network(to));
  return replace_route(socket, {.to = target, .link = index, .protocol = RTPROT_STATIC, .via = parse_ip(via)});
}

outcome<void> set_up_inside(const nic_link& nic, pid_t leader) {
  auto socket = TRY(netlink::open_route_socket_of(leader));
  TRY(adapt_to_datapath(nic, leader));
  TRY(raise(socket.get(), nic.name));
  auto link = TRY(netlink::need_link(socket.get(), nic.name));
  int index = rtnl_link_get_ifindex(link.get());
  outcome<void> done;
  for (auto& address : nic.addresses)
    if (done) done = ensure_address(socket.get(), index, address).map([](bool) {});
  for (auto& gateway : nic.gateways) {
    bool v6 = gateway.find(':') != gateway.npos, itself = gateway == "::" || gateway == "0.0.0.0";
    if (done && !v6 && !itself) done = set_route(socket.get(), gateway + "/32", "", index);
    if (done) done = set_route(socket.get(), v6 ? "::/0" : "0.0.0.0/0", itself ? "" : gateway, index);
  }
  return done;
}

outcome<void> set_queue(nl_sock* socket, rtnl_link* link, uint32_t length) {
  if (length == 0 || rtnl_link_get_txqlen(link) == length) return {};
  link_ptr change{rtnl_link_alloc()};
  rtnl_link_set_txqlen(change.get(), length);
  if (int rc = rtnl_link_change(socket, link, change.get(), 0); rc < 0)
    return fail_nl(rc, "Cannot set the transmit queue length");
  return {};
}

/// Packets wait in a token bucket filter; what would wait too long is dropped.
outcome<void> shape(nl_sock* socket, int index, uint64_t bits) {
  qdisc_ptr queue{rtnl_qdisc_alloc()};
  rtnl_tc_set_ifindex(TC_CAST(queue.get()), index);
  rtnl_tc_set_parent(TC_CAST(queue.get()), TC_H_ROOT);
  if (bits == 0) {
    static_cast<void>(rtnl_qdisc_delete(socket, queue.get())); // the kernel's own comes back
    return {};
  }
  auto bytes = std::clamp<uint64_t>(bits / 8, 1, rate_max);
  auto burst = std::min(std::max<uint64_t>(burst_min, bytes / 50), rate_max / 4);
  rtnl_tc_set_kind(TC_CAST(queue.get()), "tbf");
  rtnl_qdisc_tbf_set_rate(queue.get(), static_cast<int>(bytes), static_cast<int>(burst), 0);
  rtnl_qdisc_tbf_set_limit(queue.get(), static_cast<int>(std::min(burst + bytes / 20, rate_max)));
  if (int rc = rtnl_qdisc_add(socket, queue.get(), NLM_F_CREATE | NLM_F_REPLACE); rc < 0)
    return fail_nl(rc, "Cannot set the ingress limit");
  return {};
}

// An interface loses its addresses and routes when it leaves the host, and so do those that depend on it.
outcome<void> check_movable(nl_sock* socket, const std::string& name) {
  auto link = TRY(netlink::find_link(socket, name));
  if (!link) return {};
  if (netlink::is_bridge(link.get()))
    return fail(fault::invalid, "The bridge " + name + " cannot be moved into an instance");
  auto use = TRY(use_of_link_or_dependents(socket, link.get()));
  if (use.empty()) return {};
  return fail(fault::in_use, "The interface " + name + " cannot be moved into an instance, because the host uses it (" +
                                 use + "); use a macvlan or bridged NIC to share it");
}

// The host keeps the packets for its own address from a routed NIC, and loses them to an ipvlan NIC. In mode l2 that
// concerns only the parent's addresses.
outcome<void> check_not_host_addresses(const nic_link& nic) {
  if (nic.addresses.empty()) return {};
  for (const auto& link : TRY(list_links())) {
    if (nic.mode == "l2" && link.name != nic.parent) continue;
    for (const auto& own : link.addresses) {
      auto is_own = [&](const std::string& text) {
        return parse_ip(text.substr(0, text.find('/'))) == parse_ip(own.address);
      };
      if (own.scope != "link" && std::ranges::any_of(nic.addresses, is_own))
        return fail(fault::in_use, "The host has the address " + own.address + " on " + link.name +
                                       "; give the NIC another one, or remove it from the host");
    }
  }
  return {};
}

outcome<void> isolate(const nic_link& nic) {
  auto path = "/sys/class/net/" + nic.host_name + "/brport/isolated";
  std::ofstream out{path};
  out << (nic.isolated ? "1" : "0") << std::flush;
  if (!out.good() && nic.isolated) return fail(fault::unsupported, "The kernel cannot isolate ports of a bridge");
  return {};
}

} // namespace

outcome<uint32_t> mtu_of(const nic_link& nic) {
  if (nic.mtu > 0 || nic.parent.empty()) return nic.mtu;
  auto socket = TRY(netlink::open_route_socket());
  auto parent = TRY(netlink::need_link(socket.get(), nic.parent));
  return std::min<uint32_t>(rtnl_link_get_mtu(parent.get()), UINT16_MAX); // the most that a veth takes
}

outcome<uint32_t> host_end_mtu(const nic_link& nic) {
  if (nic.what != nic_kind::bridged) return mtu_of(nic);
  auto on_bridge = nic;
  on_bridge.mtu = 0;
  return std::max(nic.mtu, TRY(mtu_of(on_bridge)));
}

outcome<void> plug_nic(const nic_link& nic, pid_t leader) {
  auto socket = TRY(netlink::open_route_socket());
  auto make = nic.what == nic_kind::macvlan    ? add_macvlan
              : nic.what == nic_kind::ipvlan   ? add_ipvlan
              : nic.what == nic_kind::physical ? move_in
                                               : add_veth;
  TRY(prepare_nic(nic));
  if (auto made = make(socket.get(), nic, leader); !made) {
    if (nic.what == nic_kind::physical) static_cast<void>(return_interface(nic));
    release_nic(nic);
    return made;
  }
  outcome<void> up = claim_nic(nic);
  if (up && nic.has_host_end()) up = raise(socket.get(), nic.host_name);
  if (up) up = set_up_inside(nic, leader);
  if (up) return up;
  static_cast<void>(unplug_nic(nic, leader));
  release_nic(nic);
  return up;
}

outcome<void> prepare_nic(const nic_link& nic) {
  TRY(check_not_host_addresses(nic));
  bool moves = nic.what == nic_kind::physical;
  if (nic.vlan.of.empty() && !moves) return {};
  auto socket = TRY(netlink::open_route_socket());
  if (!nic.vlan.of.empty()) TRY(hold_vlan(socket.get(), nic.parent, nic.vlan, nic.mark, moves));
  if (!moves) return {};
  if (nic.vlan.of.empty()) TRY(check_movable(socket.get(), nic.parent)); // `hold_vlan` refuses a VLAN of the host
  TRY(record_interface(nic));
  return override_link_settings(socket.get(), nic);
}

void release_nic(const nic_link& nic) {
  if (nic.vlan.of.empty() && nic.what != nic_kind::physical) return;
  auto socket = netlink::open_route_socket();
  if (nic.what == nic_kind::physical) forget_interface(nic);
  if (socket && nic.what == nic_kind::physical) restore_link_settings(socket->get(), nic.parent);
  if (socket && !nic.vlan.of.empty()) release_vlan(socket->get(), nic.parent, nic.mark);
}

bool needs_checksums(const nic_link& nic) { return nic.what == nic_kind::ovn && has_userspace_datapath(); }

// The guest may have renamed its end already.
outcome<void> adapt_to_datapath(const nic_link& nic, pid_t leader) {
  if (!needs_checksums(nic)) return {};
  auto inside = TRY(netlink::open_route_socket_of(leader));
  auto end = TRY(netlink::need_link(TRY(netlink::open_route_socket()).get(), nic.host_name));
  auto peer = netlink::link_at(inside.get(), rtnl_link_get_link(end.get()));
  return peer ? disable_checksum_offload(nl_socket_get_fd(inside.get()), rtnl_link_get_name(peer.get()))
              : outcome<void>{};
}

outcome<void> claim_nic(const nic_link& nic) {
  if (!nic.has_host_end()) return {};
  TRY(mark_link(nic.host_name, nic.mark));
  return protect_host_from(nic);
}

outcome<void> settle_nic(const nic_link& nic) {
  if (!nic.has_host_end() && nic.what != nic_kind::ipvlan) return {};
  auto socket = TRY(netlink::open_route_socket());
  if (nic.has_host_end()) {
    auto end = TRY(netlink::need_link(socket.get(), nic.host_name));
    TRY(set_queue(socket.get(), end.get(), nic.queue_length));
    TRY(shape(socket.get(), rtnl_link_get_ifindex(end.get()), nic.ingress));
    if (nic.what == nic_kind::bridged) TRY(isolate(nic));
    TRY(set_port_vlans(socket.get(), nic.parent, nic.host_name, nic.vlans));
  }
  TRY(check_nic_routes(socket.get(), nic));
  return ensure_nic_routes(socket.get(), nic).map([](bool) {});
}

void unsettle_nic(const nic_link& nic) {
  if (!nic.has_host_end() && nic.what != nic_kind::ipvlan) return;
  if (auto socket = netlink::open_route_socket()) remove_nic_routes(socket->get(), nic);
}

} // namespace troupe
