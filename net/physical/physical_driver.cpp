#include "net/physical/physical_driver.hpp"

#include "messages/try.hpp"
#include "net/bgp/bgp.hpp"
#include "net/network_service.hpp"
#include "net/parent_link.hpp"
#include "net/physical/parent_mtu.hpp"

namespace troupe {
namespace {

// clang-format off
constexpr config_key own_rows[] = {
    {"gvrp", forms::boolean, "false", "Register the VLAN with the network's switches (GVRP)"},
    {"mtu", forms::range<1280, 16384>, "", "MTU of the interface. If unset, it stays unchanged"},
    {"parent", forms::interface_name, "", "The host interface that an instance gets; required",
     {.when = applies::stopped, .per_member = true}},
    {"vlan", forms::range<1, 4094>, "", "VLAN of the parent that an instance gets instead of the whole interface",
     {.when = applies::stopped}},
};
// clang-format on
constexpr auto known = joined_keys(bgp_peer_keys, own_rows);
constexpr network_keys physical_keys{
    known,
    "dns.nameservers ipv4.gateway ipv4.ovn.ranges ipv4.routes ipv4.routes.anycast ipv6.gateway ipv6.ovn.ranges "
    "ipv6.routes ipv6.routes.anycast maas.subnet.ipv4 maas.subnet.ipv6 ovn.ingress_mode",
    "it only applies to OVN networks or to MAAS"};

class physical_driver final : public network_driver {
public:
  network_traits traits() const noexcept override { return {.type = "physical", .exclusive = true}; }
  const network_keys& keys() const noexcept override { return physical_keys; }
  outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                               std::span<const managed_network>) const override {
    TRY(keys().check(wanted.config));
    TRY(bgp_peers_of(wanted.config));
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
