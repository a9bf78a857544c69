#include "net/macvlan/macvlan_driver.hpp"

#include "net/doctor/doctor.hpp"
#include "net/parent_link.hpp"

#include <net/if.h>

namespace troupe {
namespace {

// clang-format off
constexpr config_key known[] = {
    {"gvrp", forms::boolean, "false", "Register the VLAN with the network's switches (GVRP)"},
    {"mtu", forms::range<1280, 16384>, "", "MTU of the NICs. If unset, the parent's"},
    {"parent", forms::interface_name, "", "The host interface that the NICs use; required", {.per_member = true}},
    {"vlan", forms::range<1, 4094>, "", "VLAN ID on the parent interface"},
};
// clang-format on
constexpr network_keys macvlan_keys{known, "maas.subnet.ipv4 maas.subnet.ipv6", "Troupe has no MAAS integration"};

class macvlan_driver final : public network_driver {
public:
  network_traits traits() const noexcept override { return {.type = "macvlan"}; }
  const network_keys& keys() const noexcept override { return macvlan_keys; }
  outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                               std::span<const managed_network>) const override {
    auto good = keys().check(wanted.config).and_then([&] { return check_parent(wanted, before, false); });
    return good ? outcome<config_map>{wanted.config} : tl::unexpected{good.error()};
  }
  outcome<network_applied> apply(const network_setup& setup) const override {
    auto parent = watched_links(setup.network).front();
    if (::if_nametoindex(parent.c_str()) != 0) return {};
    return network_applied{.problem = "Its parent interface " + parent + " does not exist"};
  }
  std::vector<std::string> watched_links(const managed_network& it) const override {
    return {std::string{get(it.config, "parent")}};
  }
  finding_list diagnose(const network_setup& setup, const std::string&) const override {
    return {diagnose_parent(watched_links(setup.network).front())};
  }
  std::string link(const managed_network& it) const override { return link_on_parent(it.config); }
  config_map port(const managed_network& it) const override { return port_on_parent("macvlan", it.config); }
};

} // namespace

const network_driver& macvlans() {
  static const macvlan_driver driver;
  return driver;
}

} // namespace troupe
