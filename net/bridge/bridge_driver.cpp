#include "net/bridge/bridge_driver.hpp"

#include "messages/try.hpp"
#include "net/bridge/bridge.hpp"
#include "net/bridge/bridge_keys.hpp"
#include "net/bridge/dhcp.hpp"
#include "net/bridge/dnsmasq_service.hpp"
#include "net/bridge/fan.hpp"
#include "net/cidr.hpp"
#include "net/doctor/doctor.hpp"
#include "net/doctor/foreign_firewall.hpp"
#include "net/nic_routes.hpp"
#include "net/ovn/ovn_config.hpp"

#include <filesystem>

namespace troupe {
namespace {

constexpr std::pair<const char*, int> addresses[] = {{"ipv4.address", AF_INET}, {"ipv6.address", AF_INET6}};

outcome<bridge_plan> bridge_plan_of(const managed_network& it) { return plan_bridge(it.name, it.config, it.member); }

/// Also of networks of other types that have subnets.
std::vector<cidr> subnets_in(const config_map& config) {
  if (is_fan(config)) return {fan_overlay(config)};
  std::vector<cidr> out;
  for (auto [key, family] : addresses)
    if (auto subnet = parse_cidr(get(config, key), family)) out.push_back(network_of(*subnet));
  return out;
}

outcome<config_map> complete_addresses(config_map config, bool is_new, std::span<const managed_network> others) {
  // What a new network does not name is "auto"; later it is unset.
  if (!is_new)
    for (auto [key, family] : addresses) config.try_emplace(key, "none");
  std::vector<std::string> taken;
  for (auto& other : others)
    if (!is_ovn(other)) std::ranges::transform(subnets_in(other.config), std::back_inserter(taken), cidr_text);
  return complete_bridge_config(std::move(config), taken);
}

// Only what a change adds: the rest may wait for the host already.
outcome<void> check_against_host(const bridge_plan& plan, const bridge_plan& before) {
  auto socket = TRY(netlink::open_route_socket());
  for (auto& external : plan.external)
    if (!external.created && std::ranges::count(before.external, external.name, &external_interface::name) == 0)
      TRY(check_external_interface(socket.get(), external.name, plan.name));
  nic_link routed{.parent = plan.name};
  for (auto& route : plan.routes)
    if (std::ranges::count(before.routes, route) == 0) routed.routes.push_back(cidr_text(route));
  if (plan.overlay && plan.overlay != before.overlay && before.ipv4.empty())
    routed.routes.push_back(cidr_text(*plan.overlay));
  return check_nic_routes(socket.get(), routed);
}

// dnsmasq must not assign the addresses of OVN's routers.
outcome<void> check_as_uplink(const managed_network& bridge) {
  TRY(check_router_ranges(bridge));
  for (int family : ip_families) {
    auto word = family_word(family);
    auto routers = uplink_family_of(bridge, family).router_ranges;
    if (routers.empty() || !bridge_flag(bridge.config, word + ".dhcp") ||
        (family == AF_INET6 && !has_stateful_dhcp(bridge.config)))
      continue;
    auto leased = parse_ranges(get(bridge.config, word + ".dhcp.ranges"), family).value_or(address_list{});
    auto overlaps = [&](const address_range& one) {
      return std::ranges::any_of(
          routers, [&](auto& it) { return one.first.bytes <= it.last.bytes && it.first.bytes <= one.last.bytes; });
    };
    if (leased.empty() || std::ranges::any_of(leased, overlaps))
      return fail(fault::invalid,
                  '"' + word + ".ovn.ranges\" needs \"" + word + ".dhcp.ranges\" that leave its addresses out");
  }
  return {};
}

class bridge_driver final : public network_driver {
public:
  network_traits traits() const noexcept override { return {.type = "bridge", .makes_link = true, .has_rules = true}; }
  const network_keys& keys() const noexcept override { return bridge_keys; }

  outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                               std::span<const managed_network> others) const override {
    TRY(check_bridge_config(wanted.config));
    auto config = TRY(is_fan(wanted.config) ? complete_fan_config(wanted.name, wanted.config, !before)
                                            : complete_addresses(wanted.config, !before, others));
    auto plan = TRY(plan_bridge(wanted.name, config, wanted.member));
    TRY(check_as_uplink({wanted.type, wanted.name, config}));
    TRY(check_against_host(plan, before ? bridge_plan_of(*before).value_or(bridge_plan{}) : bridge_plan{}));
    return config;
  }

  outcome<void> check_beside(const managed_network& it, const managed_network& other) const override {
    if (is_ovn(other)) return {}; // the host has no route to its subnets
    for (auto& own : subnets_in(it.config))
      for (auto& taken : subnets_in(other.config))
        if (overlap(own, taken)) {
          std::string key = is_fan(it.config)       ? "fan.overlay_subnet"
                            : own.family == AF_INET ? "ipv4.address"
                                                    : "ipv6.address";
          return fail(fault::in_use,
                      '"' + key + "\" overlaps with the subnet " + cidr_text(taken) + " of network " + other.name);
        }
    return {};
  }

  outcome<firewall_table> firewall(const network_setup& setup) const override {
    return bridge_firewall(TRY(bridge_plan_of(setup.network)), setup);
  }

  outcome<network_applied> apply(const network_setup& setup) const override {
    auto& dir = setup.network.dir;
    auto plan = TRY(bridge_plan_of(setup.network));
    std::error_code failed;
    std::filesystem::create_directories(dir, failed);
    if (failed) return fail(fault::backend_failed, "Cannot create " + dir + ": " + failed.message());
    auto out = TRY(apply_bridge(plan, setup));
    TRY(apply_bridge_extras(plan, setup, out));
    if (plan.overlay) out.reload = TRY(write_peer_hosts(plan, dir, setup.peer_hosts));
    return out;
  }

  outcome<void> remove(const managed_network& it) const override {
    TRY(remove_bridge_extras(it.dir));
    return remove_bridge(it.name);
  }

  std::vector<std::string> watched_links(const managed_network& it) const override {
    auto plan = bridge_plan_of(it).value_or(bridge_plan{});
    std::vector<std::string> out{it.name, plan.overlay ? fan_link_name(it.name) : ""};
    for (auto& tunnel : plan.tunnels) out.insert(out.end(), {tunnel.name, tunnel.lower});
    for (auto& [name, created] : plan.external) out.insert(out.end(), {name, created ? created->lower : ""});
    std::erase(out, "");
    return out;
  }

  outcome<void> port_added(const network_setup& setup, const std::string& port) const override {
    if (!needs_hairpin(setup)) return {};
    auto plan = TRY(bridge_plan_of(setup.network));
    return set_hairpin(TRY(netlink::open_route_socket()).get(), setup.link_index, port, true, plan.external);
  }

  finding_list diagnose(const network_setup& setup, const std::string& table) const override {
    return diagnose_bridge(setup, table);
  }
  outcome<finding> check_firewalls(const network_setup& setup) const override {
    return check_foreign_firewalls(TRY(bridge_plan_of(setup.network)), setup);
  }

  std::vector<cidr> subnets(const managed_network& it) const override {
    auto out = subnets_in(it.config);
    std::ranges::copy(bridge_plan_of(it).value_or(bridge_plan{}).routes, std::back_inserter(out));
    return out;
  }

  std::vector<cidr> gateways(const managed_network& it) const override {
    auto plan = bridge_plan_of(it).value_or(bridge_plan{});
    std::vector<cidr> out;
    for (auto* address : {&plan.ipv4, &plan.ipv6})
      if (auto own = parse_cidr(*address)) out.push_back(*own);
    return out;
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
