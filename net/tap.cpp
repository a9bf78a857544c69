#include "net/tap.hpp"

#include "messages/try.hpp"
#include "net/guest_links.hpp"
#include "net/links.hpp"
#include "net/netlink.hpp"

#include <cerrno>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netlink/route/link/macvtap.h>
#include <sys/ioctl.h>

namespace troupe {
namespace {

using netlink::link_ptr;

constexpr int tap_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR | IFF_MULTI_QUEUE;

outcome<void> connect(const nic_link& nic) {
  TRY(protect_host_from(nic));
  auto socket = TRY(netlink::open_route_socket());
  auto tap = TRY(netlink::need_link(socket.get(), nic.host_name));
  link_ptr change{rtnl_link_alloc()};
  auto mtu = TRY(host_end_mtu(nic));
  if (nic.what == nic_kind::bridged) {
    auto bridge = TRY(netlink::need_link(socket.get(), nic.parent));
    rtnl_link_set_master(change.get(), rtnl_link_get_ifindex(bridge.get()));
  }
  if (mtu > 0) rtnl_link_set_mtu(change.get(), mtu);
  rtnl_link_set_flags(change.get(), IFF_UP);
  if (int rc = rtnl_link_change(socket.get(), tap.get(), change.get(), 0); rc < 0)
    return netlink::fail_nl(rc, "Cannot connect " + nic.host_name + " to " + nic.parent);
  return {};
}

outcome<int> make_macvtap(const nic_link& nic) {
  auto socket = TRY(netlink::open_route_socket());
  auto parent = TRY(netlink::need_link(socket.get(), nic.parent));
  link_ptr card{rtnl_link_macvtap_alloc()};
  nl_addr* address = nullptr;
  if (!card || nl_addr_parse(nic.hwaddr.c_str(), AF_LLC, &address) < 0)
    return fail(fault::invalid, "The MAC address " + nic.hwaddr + " is malformed");
  netlink::nl_addr_ptr owned{address};
  rtnl_link_set_addr(card.get(), address);
  rtnl_link_set_name(card.get(), nic.host_name.c_str());
  rtnl_link_set_link(card.get(), rtnl_link_get_ifindex(parent.get()));
  if (nic.mtu > 0) rtnl_link_set_mtu(card.get(), nic.mtu);
  rtnl_link_macvtap_set_mode(card.get(), static_cast<uint32_t>(rtnl_link_macvtap_str2mode("bridge")));
  if (int rc = rtnl_link_add(socket.get(), card.get(), NLM_F_CREATE | NLM_F_EXCL); rc < 0)
    return netlink::fail_nl(rc, "Cannot create the NIC " + nic.host_name + " on " + nic.parent);
  auto made = TRY(netlink::need_link(socket.get(), nic.host_name));
  return rtnl_link_get_ifindex(made.get());
}

outcome<unique_fd> open_macvtap_queue(int index) {
  auto path = "/dev/tap" + std::to_string(index);
  unique_fd tap{open(path.c_str(), O_RDWR | O_CLOEXEC)};
  if (!tap) return fail_errno(errno, "Cannot open " + path);
  ifreq request{};
  request.ifr_flags = static_cast<short>(tap_flags);
  if (ioctl(tap.get(), TUNSETIFF, &request) != 0) return fail_errno(errno, "Cannot use " + path);
  return tap;
}

outcome<unique_fd> open_tun(const nic_link& nic, int flags) {
  unique_fd tap{open("/dev/net/tun", O_RDWR | O_CLOEXEC)};
  if (!tap) return fail_errno(errno, "Cannot open /dev/net/tun");
  ifreq request{};
  if (nic.host_name.size() >= sizeof request.ifr_name)
    return fail(fault::invalid, "An interface name can have at most 15 characters: " + nic.host_name);
  nic.host_name.copy(request.ifr_name, nic.host_name.size());
  request.ifr_flags = static_cast<short>(flags);
  if (ioctl(tap.get(), TUNSETIFF, &request) == 0) return tap;
  if (errno == EBUSY || errno == EINVAL)
    return fail(fault::already_exists, "The interface " + nic.host_name + " already exists");
  return fail_errno(errno, "Cannot create the interface " + nic.host_name);
}

/// One that a machine left which ended while nobody looked goes first.
outcome<unique_fd> open_macvtap(const nic_link& nic) {
  static_cast<void>(remove_link(nic.host_name, nic.mark));
  auto index = TRY(make_macvtap(nic));
  auto finish = [&]() -> outcome<unique_fd> {
    TRY(mark_link(nic.host_name, nic.mark));
    auto tap = TRY(open_macvtap_queue(index));
    TRY(connect(nic));
    return tap;
  };
  auto tap = finish();
  if (!tap) static_cast<void>(remove_link(nic.host_name, nic.mark));
  return tap;
}

} // namespace

std::string macvtap_name(const std::string& hwaddr) {
  std::string out = "mvt";
  for (char c : hwaddr)
    if (c != ':') out += c;
  return out;
}

outcome<unique_fd> open_tap(const nic_link& nic) {
  if (nic.what == nic_kind::macvlan) return open_macvtap(nic);
  auto tap = TRY(open_tun(nic, tap_flags | IFF_TUN_EXCL));
  TRY(mark_link(nic.host_name, nic.mark));
  TRY(connect(nic));
  return tap;
}

outcome<unique_fd> open_tap_queue(const nic_link& nic) {
  if (nic.what != nic_kind::macvlan) return open_tun(nic, tap_flags);
  return open_macvtap_queue(TRY(get_link(nic.host_name)).index);
}

} // namespace troupe
