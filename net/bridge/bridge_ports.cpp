#include "net/bridge/bridge_ports.hpp"

#include "messages/try.hpp"
#include "net/link_use.hpp"
#include "net/links.hpp"
#include "net/names.hpp"
#include "net/network_keys.hpp"
#include "net/routes.hpp"
#include "net/sysctl.hpp"
#include "runtime/base/text.hpp"

#include <net/if.h>
#include <netlink/errno.h>

// After glibc's net/if.h, whose definitions they would otherwise repeat.
#include <linux/if_link.h>
#include <linux/if_tunnel.h>

namespace troupe {
namespace {

// The alias of an own link begins with it, and goes on with the link's parameters.
constexpr std::string_view own_link_mark = "troupe-link ";

bool is_multicast(const cidr& address) {
  return address.family == AF_INET ? address.bytes[0] >> 4 == 14 : address.bytes[0] == 0xff;
}

outcome<std::optional<own_link>> parse_tunnel(const std::string& name, const config_map& keys) {
  own_link out{
      name, std::string{get(keys, "protocol")}, {}, parse_ip(get(keys, "local")), parse_ip(get(keys, "remote"))};
  if (out.kind.empty() || (out.kind == "gre" && (!out.local || !out.remote))) return std::nullopt;
  if (!is_interface_name(name))
    return fail(fault::invalid, "The name of the tunnel interface, " + name + ", would be longer than 15 characters");
  if (!out.remote) {
    out.remote = parse_ip(get(keys, "group", "239.0.0.1"));
    if (!is_multicast(*out.remote))
      return fail(fault::invalid, "The group of tunnel " + name + " is not a multicast address");
    out.lower = get(keys, "interface");
    out.ttl = 1;
  }
  if (out.local && out.local->family != out.remote->family)
    return fail(fault::invalid, "The addresses of tunnel " + name + " are of different families");
  if (out.kind == "gre") out.kind = out.remote->family == AF_INET ? "gretap" : "ip6gretap";
  parse_into(get(keys, "id", "1"), out.id);
  parse_into(get(keys, "port"), out.port);
  parse_into(get(keys, "ttl"), out.ttl);
  return out;
}

outcome<int> lower_index_of(nl_sock* socket, const own_link& link) {
  if (!link.lower.empty()) return rtnl_link_get_ifindex(TRY(netlink::need_link(socket, link.lower)).get());
  if (!link.remote || !is_multicast(*link.remote)) return 0;
  if (int index = link_towards(socket, remote_address(link.remote->family))) return index;
  return fail(fault::not_found,
              "The multicast tunnel " + link.name + " needs its key \"interface\" or a default route");
}

std::string alias_for(const own_link& link, int lower) {
  auto address = [](auto& value) { return value ? ip_text(*value) : "-"; };
  return std::string{own_link_mark} +
         joined(std::vector{link.name, link.kind, std::to_string(lower), address(link.local), address(link.remote),
                            std::to_string(link.id), std::to_string(link.port), std::to_string(link.ttl), link.hwaddr},
                " ");
}

void put_link_data(netlink::request& to, const own_link& link, int lower) {
  if (link.kind == "vlan") return void(to.put(IFLA_VLAN_ID, static_cast<uint16_t>(link.id)));
  if (link.kind != "vxlan")
    return void(to.put(IFLA_GRE_LOCAL, *link.local).put(IFLA_GRE_REMOTE, *link.remote).put(IFLA_GRE_TTL, link.ttl));
  to.put(IFLA_VXLAN_ID, link.id)
      .put(IFLA_VXLAN_TTL, link.ttl)
      .put(IFLA_VXLAN_LEARNING, static_cast<uint8_t>(link.learns));
  if (link.local) to.put(link.local->family == AF_INET ? IFLA_VXLAN_LOCAL : IFLA_VXLAN_LOCAL6, *link.local);
  if (link.remote) to.put(link.remote->family == AF_INET ? IFLA_VXLAN_GROUP : IFLA_VXLAN_GROUP6, *link.remote);
  if (link.port != 0) to.put(IFLA_VXLAN_PORT, htons(link.port));
  if (lower != 0) to.put(IFLA_VXLAN_LINK, lower);
}

// The kernel takes no alias at creation. The device group identifies the link until it has one.
constexpr uint32_t own_link_group = 0x74726f70;

bool is_own_link(rtnl_link* link) { return rtnl_link_get_group(link) == own_link_group; }

outcome<netlink::link_ptr> create_own_link(nl_sock* socket, const own_link& wanted, int lower) {
  netlink::request create{RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, ifinfomsg{}};
  create.put(IFLA_IFNAME, wanted.name).put(IFLA_GROUP, own_link_group);
  if (wanted.kind == "vlan") create.put(IFLA_LINK, lower);
  if (!wanted.hwaddr.empty()) create.put_hwaddr(IFLA_ADDRESS, wanted.hwaddr);
  create.nest(IFLA_LINKINFO, [&](netlink::request& info) {
    info.put(IFLA_INFO_KIND, wanted.kind).nest(IFLA_INFO_DATA, [&](auto& data) { put_link_data(data, wanted, lower); });
  });
  int rc = create.send(socket);
  if (rc == -NLE_OPNOTSUPP)
    return fail(fault::unsupported, "The kernel of this host has no " + wanted.kind + " interfaces");
  if (rc == -NLE_EXIST)
    return fail(fault::in_use, "Cannot create " + wanted.name + ": another interface has its ID or its addresses");
  if (rc < 0) return netlink::fail_nl(rc, "Cannot create the interface " + wanted.name);
  auto link = TRY(netlink::need_link(socket, wanted.name));
  TRY(netlink::set_alias(socket, rtnl_link_get_ifindex(link.get()), alias_for(wanted, lower)));
  if (auto key = "ipv6/conf/" + wanted.name + "/disable_ipv6"; read_net_sysctl(key)) TRY(set_net_sysctl(key, "1"));
  return link;
}

// A renamed link would keep its VNI from the new one.
outcome<void> remove_renamed(nl_sock* socket, const std::string& alias) {
  netlink::for_each<rtnl_link>(TRY(netlink::dump_links(socket)), [&](rtnl_link* link) {
    if (is_own_link(link) && netlink::alias_of(link) == alias) rtnl_link_delete(socket, link);
  });
  return {};
}

outcome<void> set_port_hairpin(nl_sock* socket, rtnl_link* port, int bridge, bool enabled) {
  std::string_view kind = rtnl_link_get_type(port) ? rtnl_link_get_type(port) : "";
  if (rtnl_link_get_master(port) != bridge || (kind != "veth" && kind != "tun")) return {};
  int rc =
      netlink::request{RTM_SETLINK, 0, ifinfomsg{.ifi_family = AF_BRIDGE, .ifi_index = rtnl_link_get_ifindex(port)}}
          .nest(IFLA_PROTINFO | NLA_F_NESTED,
                [&](auto& it) { it.put(IFLA_BRPORT_MODE, static_cast<uint8_t>(enabled)); })
          .send(socket);
  bool has_left = netlink::is_gone(rc) || rc == -NLE_OPNOTSUPP;
  return rc < 0 && !has_left ? netlink::fail_nl(rc, "Cannot set the hairpin mode of a port") : outcome<void>{};
}

} // namespace

std::optional<std::vector<external_interface>> parse_external_interfaces(std::string_view list) {
  std::vector<external_interface> out;
  for (auto& word : words_of(list)) {
    auto parts = split(word, '/');
    if ((parts.size() != 1 && parts.size() != 3) || !is_interface_name(parts[0])) return std::nullopt;
    auto& one = out.emplace_back(external_interface{std::string{parts[0]}});
    if (parts.size() == 1) continue;
    auto vlan = parse_number<uint32_t>(parts[2]).value_or(0);
    if (!is_interface_name(parts[1]) || vlan < 1 || vlan > 4094) return std::nullopt;
    one.created = {.name = one.name, .kind = "vlan", .lower = std::string{parts[1]}, .id = vlan};
  }
  return out;
}

outcome<std::vector<own_link>> tunnels_of(const std::string& bridge, const config_map& config) {
  std::vector<own_link> out;
  for (auto& [name, keys] : named_sections(config, "tunnel."))
    if (auto tunnel = TRY(parse_tunnel(bridge + '-' + name, keys))) out.push_back(std::move(*tunnel));
  return out;
}

outcome<netlink::link_ptr> ensure_own_link(nl_sock* socket, const own_link& wanted, uint32_t mtu, int master,
                                           repair_list& changes) {
  int lower = TRY(lower_index_of(socket, wanted));
  auto link = TRY(netlink::find_link(socket, wanted.name));
  if (link && !is_own_link(link.get()))
    return fail(fault::in_use, "The host has another interface named " + wanted.name);
  bool is_new = !link || netlink::alias_of(link.get()) != alias_for(wanted, lower);
  if (is_new) {
    TRY(link ? remove_own_link(socket, wanted.name) : remove_renamed(socket, alias_for(wanted, lower)));
    link = TRY(create_own_link(socket, wanted, lower));
  }
  if (netlink::is_up(link.get()) && rtnl_link_get_master(link.get()) == master && rtnl_link_get_mtu(link.get()) == mtu)
    return link;
  TRY(netlink::set_link(socket, link.get(), {.mtu = mtu, .up = true, .master = master}));
  changes.push_back((is_new ? "created " : "reconnected ") + wanted.name);
  return link;
}

outcome<void> remove_own_link(nl_sock* socket, const std::string& name) {
  auto link = TRY(netlink::find_link(socket, name));
  int rc = link && is_own_link(link.get()) ? rtnl_link_delete(socket, link.get()) : 0;
  return rc < 0 && !netlink::is_gone(rc) ? netlink::fail_nl(rc, "Cannot remove " + name) : outcome<void>{};
}

outcome<void> check_external_interface(nl_sock* socket, const std::string& name, const std::string& bridge) {
  auto link = TRY(netlink::find_link(socket, name));
  if (!link) return {};
  auto refuse = [&](const std::string& why) {
    return fail(fault::in_use, "Interface " + name + " cannot be bridged: " + why);
  };
  auto master = netlink::link_at(socket, rtnl_link_get_master(link.get()));
  if (master && bridge == rtnl_link_get_name(master.get())) return {};
  if (master) return refuse(std::string{"it is a port of "} + rtnl_link_get_name(master.get()));
  if (netlink::is_bridge(link.get())) return refuse("it is a bridge");
  if (auto use = TRY(own_use_of_link(socket, link.get())); !use.empty())
    return refuse("the host uses it (" + use + ')');
  return {};
}

outcome<void> attach_external_interface(nl_sock* socket, const std::string& name, rtnl_link* bridge,
                                        repair_list& changes) {
  auto link = TRY(netlink::find_link(socket, name));
  if (!link) return fail(fault::not_found, "Its external interface " + name + " does not exist");
  if (rtnl_link_get_master(link.get()) == rtnl_link_get_ifindex(bridge) && netlink::is_up(link.get())) return {};
  TRY(check_external_interface(socket, name, rtnl_link_get_name(bridge)));
  changes.push_back("attached " + name);
  return netlink::set_link(socket, link.get(), {.up = true, .master = rtnl_link_get_ifindex(bridge)});
}

outcome<void> detach_external_interface(nl_sock* socket, const std::string& name, int bridge) {
  auto link = TRY(netlink::find_link(socket, name));
  if (!link || rtnl_link_get_master(link.get()) != bridge) return {};
  return netlink::set_link(socket, link.get(), {.master = 0});
}

outcome<void> set_hairpin(nl_sock* socket, int bridge, const std::string& port, bool enabled,
                          const std::vector<external_interface>& except) {
  outcome<void> done;
  auto set = [&](rtnl_link* link) {
    if (done && link && std::ranges::count(except, rtnl_link_get_name(link), &external_interface::name) == 0)
      done = set_port_hairpin(socket, link, bridge, enabled);
  };
  if (port.empty())
    netlink::for_each<rtnl_link>(TRY(netlink::dump_links(socket)), set);
  else
    set(TRY(netlink::find_link(socket, port)).get());
  return done;
}

} // namespace troupe
