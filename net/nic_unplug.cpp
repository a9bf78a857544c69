#include "messages/try.hpp"
#include "net/guest_namespace.hpp"
#include "net/links.hpp"
#include "net/moved_interfaces.hpp"
#include "net/nic.hpp"

#include <net/if.h>
#include <netlink/route/link/vlan.h>

namespace troupe {

using netlink::fail_nl;
using netlink::link_ptr;

namespace {

bool is_kind(rtnl_link* link, std::string_view kind) { return kind_of_link(link) == kind; }

/// The host's ends of our own cards, by index: what is linked to one of them inside is no card that was moved in.
bool is_end_of_card(nl_sock* host, int index) {
  rtnl_link* found = nullptr;
  if (rtnl_link_get_kernel(host, index, nullptr, &found) < 0) return false;
  link_ptr link{found};
  auto* alias = rtnl_link_get_ifalias(found);
  return alias != nullptr && std::string_view{alias}.starts_with("troupe-");
}

/// A card without a host's end, inside. Not by its name alone, which its owner changes there, and gives to another
/// link: nobody inside can make hardware, or a link that is tied to one of the host's. Null: it is not there.
outcome<link_ptr> find_card(nl_sock* host, nl_sock* inside, const nic_link& nic) {
  auto host_id = host_namespace_id(inside);
  if (!host_id) return tl::unexpected{host_id.error()};
  auto parent = netlink::find_link(host, nic.parent);
  if (!parent) return tl::unexpected{parent.error()};
  bool on_vlan = !nic.vlan.of.empty();
  bool ours = nic.what != nic_kind::physical; // else it was the host's
  auto kind = nic.what == nic_kind::ipvlan ? "ipvlan" : "macvlan";
  if (!ours && *parent) return link_ptr{}; // it is back, or never went
  auto below = netlink::find_link(host, nic.vlan.of);
  if (on_vlan && !below) return tl::unexpected{below.error()};
  auto links = netlink::dump_links(inside);
  if (!links) return tl::unexpected{links.error()};
  auto is_one = [&](rtnl_link* link) {
    bool tied = is_tied_to_host(link, *host_id);
    if (ours)
      return tied && *parent && is_kind(link, kind) && rtnl_link_get_link(link) == rtnl_link_get_ifindex(parent->get());
    if (on_vlan)
      return tied && *below && is_kind(link, "vlan") && rtnl_link_vlan_get_id(link) == nic.vlan.number &&
             rtnl_link_get_link(link) == rtnl_link_get_ifindex(below->get());
    if (is_kind(link, "")) return (rtnl_link_get_flags(link) & IFF_LOOPBACK) == 0;
    return tied && !is_kind(link, "macvlan") && !is_kind(link, "ipvlan") &&
           !is_end_of_card(host, rtnl_link_get_link(link));
  };
  rtnl_link *named = nullptr, *any = nullptr;
  int count = 0;
  netlink::for_each<rtnl_link>(*links, [&](rtnl_link* link) {
    if (!is_one(link)) return;
    any = link;
    ++count;
    if (nic.name == rtnl_link_get_name(link)) named = link;
  });
  auto* found = named != nullptr ? named : count == 1 ? any : nullptr;
  if (found == nullptr && count > 0)
    return fail(fault::wrong_state, "Cannot identify the NIC " + nic.name +
                                        " inside the instance; it returns to the host when the instance stops");
  if (found != nullptr) nl_object_get(OBJ_CAST(found)); // the cache goes
  return link_ptr{found};
}

} // namespace

outcome<void> unplug_nic(const nic_link& nic, pid_t leader) {
  if (nic.has_host_end()) return remove_link(nic.host_name, nic.mark);
  // The loan of a physical NIC has no record if an older release has begun it.
  if (nic.what == nic_kind::physical && TRY(return_interface(nic))) return {};
  auto inside = netlink::open_route_socket_of(leader);
  if (!inside) return tl::unexpected{inside.error()};
  auto host_socket = netlink::open_route_socket();
  if (!host_socket) return tl::unexpected{host_socket.error()};
  auto link = find_card(host_socket->get(), inside->get(), nic);
  if (!link) return tl::unexpected{link.error()};
  if (!*link) return {};
  if (nic.what != nic_kind::physical) {
    int rc = rtnl_link_delete(inside->get(), link->get());
    if (rc < 0 && !netlink::is_gone(rc)) return fail_nl(rc, "Cannot remove the NIC " + nic.name);
    return {};
  }
  return move_link_to_host(inside->get(), link->get(), nic.parent);
}

} // namespace troupe
