#include "net/nic_repair.hpp"

#include "messages/try.hpp"
#include "net/guest_links.hpp"
#include "net/nic_routes.hpp"

#include <utility>

namespace troupe {
namespace {

// The interface that the host must provide.
const std::string& lower_link(const nic_link& nic) { return nic.vlan.of.empty() ? nic.parent : nic.vlan.of; }

// Troupe never brings such an interface up: that would change the host's own connectivity.
// A missing one is noted, because the first look may come when it has gone already.
outcome<int> index_of_usable_parent(nl_sock* socket, const std::string& name, nic_indexes& known) {
  auto link = TRY(netlink::find_link(socket, name));
  if (!link) {
    known.parent = nic_indexes::missing;
    return fail(fault::not_found, "Its parent interface " + name + " does not exist");
  }
  if (!netlink::is_up(link.get())) return fail(fault::wrong_state, "Its parent interface " + name + " is down");
  return rtnl_link_get_ifindex(link.get());
}

// By its alias, if it has been renamed. Null: it does not exist.
outcome<netlink::link_ptr> find_host_end(nl_sock* socket, const nic_link& nic, int index) {
  auto named = TRY(netlink::find_link(socket, nic.host_name));
  if (named && netlink::alias_of(named.get()) == nic.mark) return named;
  if (index == 0)
    netlink::for_each<rtnl_link>(TRY(netlink::dump_links(socket)), [&](rtnl_link* link) {
      if (netlink::alias_of(link) == nic.mark) index = rtnl_link_get_ifindex(link);
    });
  if (auto renamed = netlink::link_at(socket, index); renamed && netlink::alias_of(renamed.get()) == nic.mark)
    return renamed;
  // liblxc creates the pair again in a reboot, and it has no alias until it is claimed.
  if (!named || netlink::alias_of(named.get()).empty()) return named;
  return fail(fault::already_exists, "The interface " + nic.host_name + " belongs to another owner");
}

// The firewall matches the name, so the interface stays down until it has that name again.
outcome<void> restore_name(nl_sock* socket, const nic_link& nic, netlink::link_ptr& end, repair_list& changes) {
  if (nic.host_name == rtnl_link_get_name(end.get())) return {};
  TRY(netlink::set_link(socket, end.get(), {.up = false}));
  TRY(netlink::set_link(socket, end.get(), {.name = nic.host_name}));
  changes.push_back("restored the name of " + nic.host_name);
  end = TRY(netlink::need_link(socket, nic.host_name));
  return {};
}

// Isolation and VLANs belong to the port, and are set before it carries a frame.
outcome<void> rejoin_bridge(nl_sock* socket, const nic_link& nic, netlink::link_ptr& end, int bridge) {
  if (nic.isolated || nic.vlans.any()) TRY(netlink::set_link(socket, end.get(), {.up = false}));
  TRY(netlink::set_link(socket, end.get(), {.master = bridge}));
  auto port_only = nic;
  port_only.routes.clear();
  if (auto settled = settle_nic(port_only); !settled) {
    static_cast<void>(netlink::set_link(socket, end.get(), {.master = 0}));
    return settled;
  }
  end = TRY(netlink::need_link(socket, nic.host_name));
  return {};
}

// `leader` 0: only that of the host end. The guest may have moved its end into another namespace.
outcome<void> set_mtus(nl_sock* socket, const nic_link& nic, rtnl_link* end, pid_t leader) {
  auto outer = TRY(host_end_mtu(nic));
  if (leader != 0) {
    auto inside = TRY(netlink::open_route_socket_of(leader));
    auto peer = netlink::link_at(inside.get(), rtnl_link_get_link(end));
    if (peer && rtnl_link_get_link(peer.get()) == rtnl_link_get_ifindex(end))
      TRY(netlink::set_link(inside.get(), peer.get(), {.mtu = nic.mtu > 0 ? nic.mtu : outer}));
  }
  return netlink::set_link(socket, end, {.mtu = outer});
}

outcome<void> repair_port(nl_sock* socket, const nic_link& nic, pid_t leader, netlink::link_ptr& end,
                          repair_list& changes) {
  auto bridge = TRY(netlink::find_link(socket, nic.parent));
  if (!bridge) return fail(fault::not_found, "Its bridge " + nic.parent + " does not exist");
  // Before it joins: a bridge follows its smallest port.
  if (auto mtu = TRY(host_end_mtu(nic)); rtnl_link_get_mtu(end.get()) != mtu) {
    TRY(set_mtus(socket, nic, end.get(), leader));
    changes.push_back("set the MTU of " + nic.host_name + " to " + std::to_string(mtu));
  }
  if (rtnl_link_get_master(end.get()) == rtnl_link_get_ifindex(bridge.get())) return {};
  changes.push_back("attached " + nic.host_name + " to " + nic.parent);
  return rejoin_bridge(socket, nic, end, rtnl_link_get_ifindex(bridge.get()));
}

// False: the host end does not exist.
outcome<bool> repair_host_end(nl_sock* socket, const nic_link& nic, pid_t leader, int& index, repair_list& changes) {
  auto end = TRY(find_host_end(socket, nic, index));
  if (!end) return false;
  index = rtnl_link_get_ifindex(end.get());
  TRY(restore_name(socket, nic, end, changes));
  if (nic.what == nic_kind::bridged) TRY(repair_port(socket, nic, leader, end, changes));
  TRY(protect_host_from(nic));
  if (netlink::is_up(end.get())) return true;
  TRY(netlink::set_link(socket, end.get(), {.up = true}));
  changes.push_back("brought " + nic.host_name + " up");
  return true;
}

bool has_host_link(const nic_link& nic, bool of_vm) {
  return nic.has_host_end() || (of_vm && nic.what == nic_kind::macvlan);
}

} // namespace

std::vector<std::string> links_of_nic(const nic_link& nic, bool of_vm) {
  if (nic.what == nic_kind::physical || nic.what == nic_kind::sriov) return {};
  std::vector<std::string> out{nic.parent, nic.vlan.of, has_host_link(nic, of_vm) ? nic.host_name : ""};
  std::erase(out, "");
  return out;
}

outcome<nic_repair> repair_nic(const nic_link& nic, pid_t leader, nic_indexes& known) {
  nic_repair out;
  if (nic.what == nic_kind::physical || nic.what == nic_kind::sriov) return out;
  auto socket = TRY(netlink::open_route_socket());
  if (has_host_link(nic, leader == 0))
    out.is_gone = !TRY(repair_host_end(socket.get(), nic, leader, known.host_end, out.changes));
  int parent = nic.parent.empty() ? 0 : TRY(index_of_usable_parent(socket.get(), lower_link(nic), known));
  // The kernel deletes a macvlan or ipvlan with its parent.
  if (!nic.has_host_end() && known.parent != 0 && known.parent != parent) out.is_gone = true;
  if (out.is_gone) return out;
  if (std::exchange(known.parent, parent) != parent) TRY(prepare_nic(nic));
  if (TRY(ensure_nic_routes(socket.get(), nic))) out.changes.emplace_back("restored its routes");
  return out;
}

outcome<void> set_veth_mtus(const nic_link& nic, pid_t leader) {
  auto socket = TRY(netlink::open_route_socket());
  return set_mtus(socket.get(), nic, TRY(netlink::need_link(socket.get(), nic.host_name)).get(), leader);
}

void disconnect_nic(const nic_link& nic) {
  auto socket = netlink::open_route_socket();
  if (!socket) return;
  if (auto end = find_host_end(socket->get(), nic, 0); end && *end)
    static_cast<void>(netlink::set_link(socket->get(), end->get(), {.up = false}));
}

} // namespace troupe
