#include "net/physical/physical_driver.hpp"

#include "messages/try.hpp"
#include "net/bgp/bgp.hpp"
#include "net/network_service.hpp"
#include "net/ovn/ovn_config.hpp"
#include "net/parent_link.hpp"
#include "net/physical/parent_mtu.hpp"

namespace troupe {
namespace {

constexpr value_form ip_addresses{"string", "IP addresses, separated by commas", [](std::string_view v) {
                                    return std::ranges::all_of(split_list(v),
                                                               [](auto one) { return parse_ip(one).has_value(); });
                                  }};
constexpr value_form gateway_v4{"string", "an IPv4 address with a prefix length",
                                [](std::string_view v) { return parse_cidr(v, AF_INET).has_value(); }};
constexpr value_form gateway_v6{"string", "an IPv6 address with a prefix length",
                                [](std::string_view v) { return parse_cidr(v, AF_INET6).has_value(); }};

// clang-format off
constexpr config_key own_rows[] = {
    {"dns.nameservers", ip_addresses, "", "DNS servers of the OVN networks with this uplink. If unset, the gateways"},
    {"gvrp", forms::boolean, "false", "Register the VLAN with the network's switches (GVRP)"},
    {"ipv4.gateway", gateway_v4, "", "IPv4 gateway and subnet of the uplink"},
    {"ipv4.ovn.ranges", forms::ranges_v4, "", "Addresses for the routers of OVN networks with this uplink"},
    {"ipv4.routes", forms::subnets_v4, "", "Further IPv4 subnets that OVN networks may use"},
    {"ipv4.routes.anycast", forms::boolean, "false", "Whether OVN networks may share routes. Needs ovn.ingress_mode=routed"},
    {"ipv6.gateway", gateway_v6, "", "IPv6 gateway and subnet of the uplink"},
    {"ipv6.ovn.ranges", forms::ranges_v6, "", "Addresses for the routers. If unset, they are derived from MAC addresses"},
    {"ipv6.routes", forms::subnets_v6, "", "Further IPv6 subnets that OVN networks may use"},
    {"ipv6.routes.anycast", forms::boolean, "false", "Whether OVN networks may share routes. Needs ovn.ingress_mode=routed"},
    {"mtu", forms::range<1280, 16384>, "", "MTU of the interface. If unset, it stays unchanged"},
    {"ovn.ingress_mode", forms::text, "l2proxy",
     "l2proxy: routers answer ARP and NDP for the addresses behind them; routed: the gateway has routes",
     {.choices = "l2proxy routed"}},
    {"parent", forms::interface_name, "", "The host interface that an instance or OVN gets; required",
     {.when = applies::stopped, .per_member = true}},
    {"vlan", forms::range<1, 4094>, "", "VLAN of the parent that is used instead of the whole interface",
     {.when = applies::stopped}},
};
// clang-format on
constexpr auto known = joined_keys(bgp_peer_keys, own_rows);
constexpr network_keys physical_keys{known, "maas.subnet.ipv4 maas.subnet.ipv6", "it needs MAAS"};

class physical_driver final : public network_driver {
public:
  network_traits traits() const noexcept override { return {.type = "physical", .exclusive = true}; }
  const network_keys& keys() const noexcept override { return physical_keys; }
  outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                               std::span<const managed_network>) const override {
    TRY(keys().check(wanted.config));
    TRY(bgp_peers_of(wanted.config));
    TRY(check_router_ranges(wanted));
    TRY(check_parent(wanted, before, true));
    return wanted.config;
  }
  outcome<void> check_beside(const managed_network& it, const managed_network& other) const override {
    auto parent = get(it.config, "parent"), own = get(it.config, "vlan"), theirs = get(other.config, "vlan");
    bool apart = !own.empty() && !theirs.empty() && own != theirs;
    if (parent != get(other.config, "parent") || apart) return {};
    return fail(fault::in_use, "Networks " + it.name + " and " + other.name + " cannot both use " +
                                   std::string{parent} + ": " + it.name +
                                   " is a physical network, which needs the interface exclusively");
  }
  outcome<network_applied> apply(const network_setup& setup) const override {
    return attach(setup.network, {}).map([] { return network_applied{}; });
  }
  // The last instance may have changed the MTU.
  outcome<void> attach(const managed_network& it, const dhcp_host&) const override {
    return set_parent_mtu(it.dir, get(it.config, "parent"),
                          get(it.config, "vlan").empty() ? get(it.config, "mtu") : std::string_view{});
  }
  outcome<void> remove(const managed_network& it) const override { return restore_parent_mtu(it.dir); }
  std::string link(const managed_network& it) const override { return link_on_parent(it.config); }
  config_map port(const managed_network& it) const override { return port_on_parent("physical", it.config); }
};

} // namespace

const network_driver& physicals() {
  static const physical_driver driver;
  return driver;
}

} // namespace troupe
