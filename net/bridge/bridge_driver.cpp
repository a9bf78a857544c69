#include "net/bridge/bridge_driver.hpp"

#include "net/bridge/bridge.hpp"
#include "net/bridge/bridge_keys.hpp"
#include "net/bridge/dnsmasq_service.hpp"
#include "net/cidr.hpp"

#include <filesystem>

namespace troupe {
namespace {

constexpr std::pair<const char*, int> addresses[] = {{"ipv4.address", AF_INET}, {"ipv6.address", AF_INET6}};

/// Also of networks of other kinds that have subnets.
std::vector<std::string> subnets_of(std::span<const managed_network> networks) {
  std::vector<std::string> out;
  for (auto& network : networks)
    for (auto [key, family] : addresses)
      if (auto subnet = parse_cidr(get(network.config, key), family)) out.push_back(cidr_text(*subnet));
  return out;
}

class bridge_driver final : public network_driver {
public:
  network_traits traits() const noexcept override { return {.type = "bridge", .makes_link = true}; }
  const network_keys& keys() const noexcept override { return bridge_keys; }

  outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                               std::span<const managed_network> others) const override {
    auto config = wanted.config;
    if (auto good = check_bridge_config(config); !good) return tl::unexpected{good.error()};
    // What a new network does not name is "auto"; later it is unset.
    if (before != nullptr)
      for (auto [key, family] : addresses) config.try_emplace(key, "none");
    auto out = complete_bridge_config(std::move(config), subnets_of(others));
    if (!out) return out;
    if (auto plan = plan_bridge(wanted.name, *out); !plan) return tl::unexpected{plan.error()};
    return out;
  }

  outcome<void> check_beside(const managed_network& it, const managed_network& other) const override {
    for (auto [key, family] : addresses) {
      auto own = parse_cidr(get(it.config, key), family), taken = parse_cidr(get(other.config, key), family);
      if (own && taken && overlap(*own, *taken))
        return fail(fault::in_use, "\"" + std::string{key} + "\" overlaps with the subnet " +
                                       cidr_text(network_of(*taken)) + " of network " + other.name);
    }
    return {};
  }

  outcome<void> apply(const managed_network& it) const override {
    auto plan = plan_bridge(it.name, it.config);
    if (!plan) return tl::unexpected{plan.error()};
    std::error_code failed;
    std::filesystem::create_directories(it.dir, failed);
    if (failed) return fail(fault::backend_failed, "Cannot create " + it.dir + ": " + failed.message());
    return apply_bridge(*plan);
  }

  outcome<void> remove(const managed_network& it) const override {
    if (auto done = remove_bridge(it.name); !done) return done;
    std::error_code ignored;
    std::filesystem::remove_all(it.dir, ignored);
    return {};
  }

  std::optional<firewall_rules> firewall(const managed_network& it) const override {
    auto rules = plan_bridge(it.name, it.config).and_then(rules_of);
    return rules ? std::optional{std::move(*rules)} : std::nullopt;
  }

  std::string link(const managed_network& it) const override { return it.name; }
  const network_service* service() const noexcept override { return &dnsmasq(); }
};

} // namespace

const network_driver& bridges() {
  static const bridge_driver driver;
  return driver;
}

} // namespace troupe
