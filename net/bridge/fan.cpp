#include "net/bridge/fan.hpp"

#include "messages/try.hpp"
#include "net/bridge/bridge_keys.hpp"
#include "net/names.hpp"
#include "net/routes.hpp"

#include <format>
#include <linux/neighbour.h>
#include <netlink/route/route.h>

namespace troupe {
namespace {

std::optional<cidr> underlay_of(const config_map& config, std::string_view cluster_address) {
  auto own = parse_ip(get(config, "fan.underlay_address"));
  return own ? own : parse_ip(cluster_address);
}

outcome<std::string> host_address_in(nl_sock* socket, const cidr& subnet) {
  std::string out;
  netlink::for_each<rtnl_addr>(TRY(netlink::dump_addresses(socket)), [&](rtnl_addr* entry) {
    auto address = netlink::from_nl(rtnl_addr_get_local(entry));
    if (out.empty() && address && contains(subnet, *parse_ip(ip_text(*address)))) out = ip_text(*address);
  });
  if (out.empty())
    return fail(fault::invalid, "The host has no address in \"fan.underlay_subnet\", " + cidr_text(subnet));
  return out;
}

// Each member can compute it, so the overlay needs no ARP.
std::string fan_hwaddr(const cidr& gateway) {
  return std::format("02:66:{:02x}:{:02x}:{:02x}:01", gateway.bytes[0], gateway.bytes[1], gateway.bytes[2]);
}

// The entries that lead from the peer's gateway address to its MAC address, and from that to its underlay address.
outcome<void> send_neighbor_entries(nl_sock* socket, int type, int link, const fan_member& peer) {
  int flags = type == RTM_NEWNEIGH ? NLM_F_CREATE | NLM_F_REPLACE : 0;
  for (auto [family, address] : {std::pair<uint8_t, cidr>{AF_INET, peer.gateway}, {AF_BRIDGE, peer.underlay}}) {
    ndmsg header{.ndm_family = family, .ndm_ifindex = link, .ndm_state = NUD_PERMANENT};
    if (family == AF_BRIDGE) header.ndm_flags = NTF_SELF;
    netlink::request entry{type, flags, header};
    entry.put_hwaddr(NDA_LLADDR, fan_hwaddr(peer.gateway));
    if (address.family != AF_UNSPEC) entry.put(NDA_DST, address);
    if (int rc = entry.send(socket); rc < 0 && type == RTM_NEWNEIGH)
      return netlink::fail_nl(rc, "Cannot add the fan's peer " + ip_text(peer.underlay));
  }
  return {};
}

outcome<std::vector<cidr>> routed_subnets(nl_sock* socket, int link) {
  std::vector<cidr> out;
  netlink::for_each<rtnl_route>(TRY(netlink::dump_routes(socket)), [&](rtnl_route* route) {
    if (rtnl_route_get_protocol(route) == own_route_protocol && rtnl_route_get_nnexthops(route) == 1 &&
        rtnl_route_nh_get_ifindex(rtnl_route_nexthop_n(route, 0)) == link)
      out.push_back(netlink::from_nl(rtnl_route_get_dst(route)).value_or(cidr{}));
  });
  return out;
}

} // namespace

cidr fan_overlay(const config_map& config) {
  return parse_cidr(bridge_value(config, "fan.overlay_subnet")).value_or(cidr{});
}

outcome<void> check_fan_config(const config_map& config) {
  for (auto& [key, value] : config) {
    if (value.empty()) continue;
    if (!is_fan(config) && key.starts_with("fan.") && key != "fan.underlay_address")
      return fail(fault::invalid, '"' + key + "\" needs \"bridge.mode\" to be fan");
    if (is_fan(config) && value != "none" &&
        has_word("ipv4.address ipv4.dhcp.gateway ipv4.dhcp.ranges ipv6.address", key))
      return fail(fault::invalid,
                  '"' + key + "\" cannot be set on a fan, whose members each have their own IPv4 subnet");
  }
  auto underlay = parse_cidr(get(config, "fan.underlay_subnet"));
  if (!underlay) return {};
  if (overlap(*underlay, fan_overlay(config)))
    return fail(fault::invalid, "The fan's overlay and underlay subnets overlap");
  if (underlay->prefix == 16 && fan_overlay(config).prefix == 16)
    return fail(fault::invalid, "An underlay subnet of /16 needs an overlay subnet of /8");
  return {};
}

outcome<config_map> complete_fan_config(const std::string& name, config_map config, bool is_new) {
  constexpr uint32_t least_mtu = 1280, most_mtu = 8950, usual_mtu = 1450;
  if (!is_interface_name(fan_link_name(name)))
    return fail(fault::invalid, "The name of a fan has at most 11 characters");
  auto socket = TRY(netlink::open_route_socket());
  auto own = parse_ip(get(config, "fan.underlay_address"));
  if (auto subnet = parse_cidr(get(config, "fan.underlay_subnet")); subnet && !(own && contains(*subnet, *own))) {
    auto address = TRY(host_address_in(socket.get(), *subnet));
    own = parse_ip(config["fan.underlay_address"] = address);
  }
  if (!is_new) return config;
  config.try_emplace("ipv4.nat", "true");
  if (auto link = netlink::link_at(socket.get(), link_towards(socket.get(), own.value_or(remote_address(AF_INET))))) {
    auto mtu =
        std::clamp(rtnl_link_get_mtu(link.get()) - fan_overhead(own ? own->family : AF_INET), least_mtu, most_mtu);
    if (mtu != usual_mtu) config.try_emplace("bridge.mtu", std::to_string(mtu));
  }
  return config;
}

// With an underlay subnet, the host part of the member's address follows the overlay's prefix, as in LXD.
outcome<cidr> fan_gateway(const config_map& config, uint32_t member) {
  auto out = fan_overlay(config);
  auto subnet = parse_cidr(get(config, "fan.underlay_subnet"));
  auto address = parse_ip(get(config, "fan.underlay_address"), AF_INET);
  if (subnet && !address) return fail(fault::invalid, "This member has no \"fan.underlay_address\"");
  if (subnet)
    member = subnet->prefix == 16 ? address->bytes[2] << 8 | address->bytes[3] : address->bytes[3] << (16 - out.prefix);
  if (member >> (24 - out.prefix) != 0)
    return fail(fault::too_large,
                "\"fan.overlay_subnet\" is too small for cluster member number " + std::to_string(member));
  out.bytes[1] |= static_cast<uint8_t>(member >> 8);
  out.bytes[2] = static_cast<uint8_t>(member);
  out.bytes[3] = 1;
  out.prefix = 24;
  return out;
}

std::optional<fan_plan> plan_fan(const network_setup& setup) {
  auto member_of = [](const managed_network& network, std::string_view address) -> std::optional<fan_member> {
    if (!is_fan(network.config)) return std::nullopt;
    auto gateway = fan_gateway(network.config, network.member);
    auto underlay = underlay_of(network.config, address);
    return gateway && underlay ? std::optional{fan_member{*gateway, *underlay}} : std::nullopt;
  };
  auto own = member_of(setup.network, setup.address);
  if (!own) return std::nullopt;
  auto overlay = fan_overlay(setup.network.config);
  fan_plan out{static_cast<uint32_t>(overlay.bytes[0] << 16 | overlay.bytes[1] << 8), *own, {}};
  for (auto& [network, address] : setup.peers)
    if (auto peer = member_of(network, address);
        peer && contains(overlay, peer->gateway) && peer->gateway != own->gateway)
      out.peers.push_back(*peer);
  return out.peers.empty() ? std::nullopt : std::optional{out};
}

outcome<void> apply_fan(nl_sock* socket, const std::string& bridge, const fan_plan& fan, uint32_t mtu,
                        repair_list& changes) {
  own_link wanted{.name = fan_link_name(bridge),
                  .kind = "vxlan",
                  .local = fan.own.underlay,
                  .id = fan.vni,
                  .port = fan_port,
                  .learns = false,
                  .hwaddr = fan_hwaddr(fan.own.gateway)};
  int link = rtnl_link_get_ifindex(TRY(ensure_own_link(socket, wanted, mtu, 0, changes)).get());
  auto route_to = [&](const cidr& gateway) {
    return route_entry{.to = gateway, .link = link, .via = gateway, .source = fan.own.gateway};
  };
  auto stale = TRY(routed_subnets(socket, link));
  outcome<void> first_failure;
  for (auto& peer : fan.peers) {
    bool is_routed = std::erase(stale, network_of(peer.gateway)) > 0;
    auto done = send_neighbor_entries(socket, RTM_NEWNEIGH, link, peer);
    if (done && !is_routed) done = ensure_route(socket, route_to(peer.gateway)).map([](bool) {});
    if (done && !is_routed) changes.push_back("added the route to " + cidr_text(network_of(peer.gateway)));
    if (first_failure) first_failure = done;
  }
  for (auto& subnet : stale) {
    remove_route(socket, route_to(nth_address(subnet, 1)));
    TRY(send_neighbor_entries(socket, RTM_DELNEIGH, link, {nth_address(subnet, 1), {}}));
  }
  return first_failure;
}

} // namespace troupe
