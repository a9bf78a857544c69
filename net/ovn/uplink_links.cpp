#include "net/ovn/uplink_links.hpp"

#include "messages/try.hpp"
#include "net/links.hpp"
#include "net/ovn/ovn_setup.hpp"
#include "net/parent_link.hpp"
#include "net/small_file.hpp"
#include "net/sysctl.hpp"
#include "net/vlan.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <netlink/route/link/veth.h>
#include <sys/ioctl.h>

namespace troupe {
namespace {

std::string uplink_mark(const uplink_host& host) { return "troupe-" + host.daemon_id + ".uplink"; }

// The ends of its veth pair add a letter.
std::string own_bridge_name(const uplink_host& host, const managed_network& uplink) {
  return "trovn" + ovn_names::hash(host.daemon_id + '/' + uplink.name).substr(0, 9);
}

bool is_linux_bridge(const std::string& name) { return get_link(name).value_or(link_facts{}).kind == "bridge"; }

// On an interface without an address, the reverse path filter drops all IPv4.
config_map hiding_sysctls(const std::string& name) {
  return {{"ipv6/conf/" + name + "/disable_ipv6", "1"},
          {"ipv4/conf/" + name + "/arp_ignore", "8"},
          {"ipv4/conf/" + name + "/rp_filter", "1"}};
}

// What the uplinks have changed on the host. Each line of its file is an interface name, or "SYSCTL VALUE".
struct host_changes {
  std::set<std::string> links = {}; // that were created
  config_map sysctls = {};          // of the host's own interfaces, with their earlier values

  std::string text() const {
    auto lines = links;
    for (auto& [key, value] : sysctls) lines.insert(key + ' ' + value);
    return joined(lines, "\n");
  }
};

outcome<host_changes> read_host_changes(const std::string& path) {
  host_changes out;
  auto text = read_whole_file(path);
  if (!text) return text.error().code == fault::not_found ? outcome<host_changes>{out} : tl::unexpected{text.error()};
  for (auto line : split_nonempty(*text, '\n'))
    if (auto space = line.find(' '); space == line.npos)
      out.links.emplace(line);
    else
      out.sysctls.emplace(line.substr(0, space), line.substr(space + 1));
  return out;
}

// Empty: none.
std::string created_link(const uplink_host& host, const managed_network& uplink) {
  if (is_linux_bridge(uplink_parent(uplink))) return own_bridge_name(host, uplink) + 'a';
  return get(uplink.config, "vlan").empty() ? std::string{} : link_on_parent(uplink.config);
}

host_changes wanted_changes(const uplink_host& host, const std::vector<host_uplink>& uplinks,
                            const host_changes& before) {
  host_changes out;
  for (auto& it : uplinks) {
    if (auto link = created_link(host, it.network); !link.empty()) out.links.insert(link);
    auto name = link_on_parent(it.network.config);
    if (is_linux_bridge(uplink_parent(it.network)) || host.ovs_bridges.contains(name)) continue;
    for (auto& [key, hiding] : hiding_sysctls(name))
      if (auto value = before.sysctls.contains(key) ? before.sysctls.at(key) : read_net_sysctl(key))
        out.sysctls[key] = *value;
  }
  return out;
}

outcome<void> undo_changes(nl_sock* socket, const uplink_host& host, const host_changes& before,
                           const host_changes& kept) {
  for (auto& name : before.links) {
    if (kept.links.contains(name)) continue;
    release_vlan(socket, name, uplink_mark(host));
    TRY(remove_link(name, uplink_mark(host)));
  }
  for (auto& [key, value] : before.sysctls)
    if (!kept.sysctls.contains(key) && read_net_sysctl(key)) TRY(set_net_sysctl(key, value));
  return {};
}

outcome<void> raise_link(nl_sock* socket, const std::string& name, netlink::link_change change = {}) {
  auto link = TRY(netlink::need_link(socket, name));
  bool is_done = netlink::is_up(link.get()) && (change.mtu == 0 || change.mtu == rtnl_link_get_mtu(link.get())) &&
                 change.master.value_or(rtnl_link_get_master(link.get())) == rtnl_link_get_master(link.get());
  change.up = true;
  return is_done ? outcome<void>{} : netlink::set_link(socket, link.get(), change);
}

// Returns the end for Open vSwitch.
outcome<std::string> join_linux_bridge(nl_sock* socket, const uplink_host& host, const managed_network& uplink,
                                       const link_facts& bridge) {
  auto outer = own_bridge_name(host, uplink) + 'a', inner = own_bridge_name(host, uplink) + 'b';
  if (!TRY(netlink::find_link(socket, outer)))
    if (int rc = rtnl_link_veth_add(socket, outer.c_str(), inner.c_str(), ::getpid()); rc < 0)
      return netlink::fail_nl(rc, "Cannot create the veth pair " + outer);
  TRY(mark_link(outer, uplink_mark(host)));
  TRY(hide_host_from(outer));
  TRY(hide_host_from(inner));
  if (has_userspace_datapath()) TRY(disable_checksum_offload(nl_socket_get_fd(socket), outer));
  auto mtu = static_cast<uint32_t>(bridge.mtu);
  TRY(raise_link(socket, outer, {.mtu = mtu, .master = bridge.index}));
  TRY(set_port_vlans(socket, bridge.name, outer, {std::string{get(uplink.config, "vlan")}}));
  TRY(raise_link(socket, inner, {.mtu = mtu}));
  return inner;
}

outcome<std::string> take_interface(nl_sock* socket, const uplink_host& host, const managed_network& uplink) {
  auto name = link_on_parent(uplink.config), parent = uplink_parent(uplink);
  if (auto vlan = parse_number<uint16_t>(get(uplink.config, "vlan")))
    TRY(hold_vlan(socket, name, {parent, *vlan, is_true(get(uplink.config, "gvrp"))}, uplink_mark(host), false));
  TRY(check_uplink_parent(uplink));
  TRY(hide_host_from(name)); // a router advertisement would give it an address
  TRY(raise_link(socket, name));
  return name;
}

outcome<void> prepare_uplink(nl_sock* socket, const uplink_host& host, host_uplink& it) {
  auto name = uplink_parent(it.network);
  if (host.ovs_bridges.contains(name) && get(it.network.config, "vlan").empty()) {
    it.bridge = name;
    return {};
  }
  auto parent = get_link(name);
  if (!parent) return fail(fault::not_found, "The host has no interface " + name);
  it.port = TRY(parent->kind == "bridge" ? join_linux_bridge(socket, host, it.network, *parent)
                                         : take_interface(socket, host, it.network));
  it.bridge = own_bridge_name(host, it.network);
  auto now = TRY(get_link(parent->kind == "bridge" ? name : it.port));
  if (!now.up || !now.carrier) return fail(fault::wrong_state, "The interface " + now.name + " has no carrier");
  return {};
}

} // namespace

std::string uplink_parent(const managed_network& uplink) {
  return uplink.type == "bridge" ? uplink.name : std::string{get(uplink.config, "parent")};
}

outcome<void> check_uplink_parent(const managed_network& uplink) {
  auto link = get_link(link_on_parent(uplink.config));
  if (uplink.type == "bridge" || !link || is_linux_bridge(uplink_parent(uplink)) || link->kind == "openvswitch" ||
      link->kind == "tun" || link->master == "ovs-system" ||
      std::ranges::count(link->addresses, "global", &link_address::scope) == 0)
    return {};
  return fail(fault::in_use, "The interface " + link->name + " of uplink " + uplink.name +
                                 " has an IP address, which it would lose; use a bridge as the parent");
}

// A change is in the note before it is made, and until it is undone.
outcome<std::vector<host_uplink>> prepare_uplinks(const uplink_host& host, std::vector<host_uplink> uplinks) {
  auto socket = TRY(netlink::open_route_socket());
  auto before = TRY(read_host_changes(host.note));
  auto wanted = wanted_changes(host, uplinks, before);
  TRY(undo_changes(socket.get(), host, before, wanted));
  TRY(update_file(host.note, wanted.text()));
  for (auto& it : uplinks)
    if (auto done = prepare_uplink(socket.get(), host, it); !done) it.problem = done.error().message;
  return uplinks;
}

bool has_userspace_datapath() { return ::if_nametoindex("ovs-netdev") != 0; }

outcome<void> disable_checksum_offload(int socket, const std::string& name) {
  ethtool_value off{ETHTOOL_STXCSUM, 0};
  ifreq request{};
  name.copy(request.ifr_name, sizeof request.ifr_name - 1);
  request.ifr_data = reinterpret_cast<char*>(&off);
  if (::ioctl(socket, SIOCETHTOOL, &request) != 0)
    return fail_errno(errno, "Cannot disable the checksum offload of " + name);
  return {};
}

outcome<void> hide_host_from(const std::string& name) {
  for (auto& [key, value] : hiding_sysctls(name))
    if (auto now = read_net_sysctl(key); now && now != value) TRY(set_net_sysctl(key, value));
  return {};
}

} // namespace troupe
