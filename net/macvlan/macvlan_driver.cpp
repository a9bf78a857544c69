#include "net/macvlan/macvlan_driver.hpp"

#include "net/parent_link.hpp"

namespace troupe {
namespace {

constexpr network_key known[] = {
    {"gvrp", key_kind::boolean, "false", true, "Register the VLAN with the network's switches (GVRP)"},
    {"mtu", key_kind::mtu, "", true, "MTU of the NICs. If unset, the parent's"},
    {"parent", key_kind::link, "", true, "The host interface that the NICs use; required"},
    {"vlan", key_kind::vlan, "", true, "VLAN ID on the parent interface"},
};
constexpr std::string_view refused[] = {"maas.subnet.ipv4", "maas.subnet.ipv6"};

class macvlan_driver final : public network_driver {
public:
  network_traits traits() const noexcept override { return {.type = "macvlan"}; }
  const network_keys& keys() const noexcept override {
    static constexpr network_keys keys{known, refused, "is not supported: there is no MAAS"};
    return keys;
  }
  outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                               std::span<const managed_network>) const override {
    auto good = keys().check(wanted.config).and_then([&] { return check_parent(wanted, before, false); });
    return good ? outcome<config_map>{wanted.config} : tl::unexpected{good.error()};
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
