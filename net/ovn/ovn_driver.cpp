#include "net/ovn/ovn_driver.hpp"

#include "messages/try.hpp"
#include "net/bridge/free_subnet.hpp"
#include "net/ovn/ovn_config.hpp"
#include "net/ovn/ovn_keys.hpp"

namespace troupe {
namespace {

// Networks that get different subnets can become peers.
outcome<void> complete_subnet(config_map& config, int family, bool is_new, std::span<const managed_network> others) {
  auto& address = config[family_word(family) + ".address"];
  if (address.empty()) address = is_new ? "auto" : "none";
  if (address != "auto") return {};
  auto taken = TRY(host_subnets());
  for (auto& other : others)
    for (const char* key : {".address", ".gateway"})
      if (auto subnet = parse_cidr(get(other.config, family_word(family) + key)); subnet && subnet->prefix >= 16)
        taken.push_back(*subnet);
  address = cidr_text(TRY(pick_free_subnet(family, taken)));
  config.try_emplace(family_word(family) + ".nat", "true");
  return {};
}

outcome<void> check_ovn_family(const config_map& config, const ovn_family& it) {
  auto word = family_word(it.family);
  if (it.gateway.prefix + 2 > it.gateway.width())
    return fail(fault::invalid, '"' + word + ".address\" leaves no address for an instance");
  if (it.family == AF_INET6 && it.dhcp && !it.slaac && !is_true(get(config, "ipv6.dhcp.stateful")))
    return fail(fault::invalid, it.l3only ? "\"ipv6.l3only\" needs \"ipv6.dhcp.stateful\""
                                          : "\"ipv6.address\" must be a /64, unless \"ipv6.dhcp.stateful\" is true");
  for (auto& range : parse_ranges(get(config, word + ".dhcp.ranges"), it.family).value_or(address_list{}))
    if (!contains(it.gateway, range.first) || !contains(it.gateway, range.last))
      return fail(fault::invalid, '"' + word + ".dhcp.ranges\" must be within the subnet " + cidr_text(it.subnet()));
  return {};
}

class ovn_driver final : public network_driver {
public:
  network_traits traits() const noexcept override { return {.type = "ovn", .is_logical = true}; }
  const network_keys& keys() const noexcept override { return ovn_keys; }

  outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                               std::span<const managed_network> others) const override {
    TRY(keys().check(wanted.config));
    auto out = wanted;
    for (int family : ip_families) TRY(complete_subnet(out.config, family, !before, others));
    auto families = ovn_families(out);
    if (families.empty()) return fail(fault::invalid, "An OVN network needs \"ipv4.address\" or \"ipv6.address\"");
    for (auto& family : families) TRY(check_ovn_family(out.config, family));
    return out.config;
  }

  std::vector<cidr> subnets(const managed_network& it) const override {
    auto out = gateways(it);
    std::ranges::transform(out, out.begin(), network_of);
    return out;
  }

  std::vector<cidr> gateways(const managed_network& it) const override {
    std::vector<cidr> out;
    std::ranges::transform(ovn_families(it), std::back_inserter(out), &ovn_family::gateway);
    return out;
  }

  std::string link(const managed_network&) const override { return {}; }
  std::vector<std::string> watched_links(const managed_network&) const override { return {}; }
  config_map port(const managed_network& it) const override {
    return {{"nictype", "ovn"}, {"mtu", std::string{value_or_default(ovn_rows, it.config, "bridge.mtu")}}};
  }
};

} // namespace

const network_driver& ovn_networks() {
  static const ovn_driver driver;
  return driver;
}

} // namespace troupe
