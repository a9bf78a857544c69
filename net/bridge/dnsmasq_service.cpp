#include "net/bridge/dnsmasq_service.hpp"

#include "net/bridge/bridge_driver.hpp"
#include "net/bridge/bridge_keys.hpp"
#include "net/bridge/dhcp.hpp"
#include "net/bridge/dhcp_files.hpp"
#include "net/cidr.hpp"
#include "net/eui64.hpp"
#include "net/network_driver.hpp"
#include "net/ranges.hpp"

#include <algorithm>

namespace troupe {
namespace {

outcome<bridge_plan> plan_of(const managed_network& network) {
  return plan_bridge(network.name, network.config, network.member);
}

/// What keeps the bridge from giving out an address; empty: nothing.
std::string fault_of(const cidr& address, const cidr& subnet, const std::string& network) {
  auto whole = network_of(subnet);
  if (!contains(whole, address)) return "is outside of the subnet " + cidr_text(whole) + " of network " + network;
  if (address.bytes == subnet.bytes) return "is the address of network " + network + " itself";
  bool broadcast = address.family == AF_INET && address.bytes == nth_address(whole, -1).bytes;
  if (broadcast || address.bytes == whole.bytes) return "is not a host address in the subnet " + cidr_text(whole);
  return {};
}

/// The ranges from which DHCP gives out addresses of the subnet.
std::vector<address_range> pool_of(const bridge_plan& plan, const cidr& subnet) {
  bool v4 = subnet.family == AF_INET;
  if (auto ranges = parse_ranges(v4 ? plan.ipv4_ranges : plan.ipv6_ranges, subnet.family)) return *ranges;
  return {{nth_address(subnet, 2), nth_address(subnet, v4 ? -2 : -1)}};
}

/// The first free address in the pool: of the preferred ones, else the lowest. Empty: there is none.
std::string first_free(const std::vector<address_range>& pool, const cidr& own,
                       const std::vector<std::string>& preferred, const std::set<std::string>& taken) {
  auto is_free = [&](const cidr& address) { return address.bytes != own.bytes && !taken.contains(ip_text(address)); };
  for (auto& text : preferred) {
    auto address = parse_ip(text, own.family);
    auto within = [&](auto& range) {
      return range.first.bytes <= address->bytes && address->bytes <= range.last.bytes;
    };
    if (address && std::any_of(pool.begin(), pool.end(), within) && is_free(*address)) return ip_text(*address);
  }
  for (auto [address, last] : pool)
    for (address.prefix = address.width(); address.bytes <= last.bytes; address = nth_address(address, 1)) {
      if (is_free(address)) return ip_text(address);
      if (address.bytes == last.bytes) break; // the next one may wrap around
    }
  return {};
}

class dnsmasq_service final : public network_service {
public:
  outcome<std::vector<std::string>> command(const managed_network& of, int link_index) const override {
    return plan_of(of).and_then([&](const bridge_plan& plan) { return dnsmasq_command(plan, of.dir, link_index); });
  }
  std::string note(const managed_network& of) const override { return of.dir + "/dnsmasq.running"; }
  outcome<void> check_free(const managed_network& of) const override { return plan_of(of).and_then(check_dhcp_ports); }
  std::string_view reason(int exit_code) const noexcept override {
    // dnsmasq(8), EXIT CODES
    constexpr std::string_view words[] = {"", "its configuration", "the network, perhaps a port that is in use",
                                          "its files", "a lack of memory"};
    auto code = static_cast<size_t>(exit_code);
    return code < std::size(words) ? words[code] : std::string_view{};
  }

  outcome<std::vector<dhcp_host>> hosts(const managed_network& of) const override {
    sweep_dhcp_hosts(of.dir);
    return list_dhcp_hosts(of.dir);
  }
  outcome<dhcp_notice> change_hosts(const managed_network& of, const std::vector<std::string>& remove,
                                    const std::vector<dhcp_host>& enter) const override {
    auto notice = dhcp_notice::none;
    auto add = [&](const outcome<dhcp_notice>& done) {
      if (done && *done == dhcp_notice::sighup) notice = dhcp_notice::sighup;
      return done.has_value();
    };
    for (auto& key : remove)
      if (auto done = remove_dhcp_host(of.dir, key); !add(done)) return done;
    for (auto& host : enter) {
      if (auto done = add_dhcp_host(of.dir, host); !add(done)) return done;
      auto domain = host.aliases.empty() ? "" : plan_of(of).value_or(bridge_plan{}).domain;
      if (auto done = set_dns_aliases(of.dir, host, domain); !add(done)) return done;
    }
    return notice;
  }

  outcome<void> check_address(const managed_network& of, const std::string& address) const override {
    auto plan = plan_of(of);
    if (!plan) return tl::unexpected{plan.error()};
    auto wanted = parse_ip(address);
    if (!wanted) return {}; // which its option has been checked for
    bool v4 = wanted->family == AF_INET;
    auto subnet = parse_cidr(v4 ? plan->ipv4 : served_ipv6(*plan), wanted->family);
    bool gives = subnet && (v4 ? plan->ipv4_dhcp : plan->ipv6_dhcp && plan->ipv6_stateful);
    if (!gives)
      return fail(fault::unsupported,
                  address + " cannot be assigned: network " + of.name + " assigns no " +
                      (v4 ? "IPv4 addresses by DHCP (ipv4.dhcp)" : "IPv6 addresses by DHCP (ipv6.dhcp.stateful)"));
    auto why = fault_of(*wanted, *subnet, of.name);
    return why.empty() ? outcome<void>{} : fail(fault::invalid, address + " " + why);
  }

  outcome<std::string> choose_address(const managed_network& of, const address_request& request) const override {
    auto plan = plan_of(of);
    if (!plan) return tl::unexpected{plan.error()};
    bool v4 = request.family == AF_INET;
    auto subnet = parse_cidr(v4 ? plan->ipv4 : served_ipv6(*plan), request.family);
    if (!subnet) return std::string{};
    bool dhcp = v4 ? plan->ipv4_dhcp : plan->ipv6_dhcp && plan->ipv6_stateful, slaac = !v4 && subnet->prefix == 64;
    if (!dhcp && !slaac)
      return fail(fault::unsupported, "network " + of.name + " assigns no " + (v4 ? "IPv4" : "IPv6") + " addresses");
    auto preferred = request.preferred;
    if (slaac) preferred.push_back(ip_text(eui64_address(*subnet, request.hwaddr)));
    if (!dhcp) return preferred.back();
    auto address = first_free(pool_of(*plan, *subnet), *subnet, preferred, request.taken);
    if (address.empty())
      return fail(fault::in_use, "network " + of.name + " has no free " + (v4 ? "IPv4" : "IPv6") + " address left");
    return address;
  }

  outcome<std::vector<dhcp_lease>> leases(const managed_network& of) const override {
    std::vector<dhcp_lease> out;
    for (auto& own : bridges().gateways(of)) out.push_back({of.name + ".gw", "", ip_text(own), lease_kind::gateway});
    auto given = list_leases(of.dir);
    if (!given) return given;
    out.insert(out.end(), given->begin(), given->end());
    return out;
  }
  std::string derived_address(const managed_network& of, const std::string& hwaddr) const override {
    auto own = parse_cidr(get(of.config, "ipv6.address"));
    bool stateful = bridge_flag(of.config, "ipv6.dhcp") && has_stateful_dhcp(of.config);
    return own && own->prefix <= 64 && !stateful ? ip_text(eui64_address(*own, hwaddr)) : "";
  }
  std::string lease_file(const managed_network& of) const override { return lease_path(of.dir); }
  outcome<std::string> lease_holder(const managed_network& of, const dhcp_host& host) const override {
    return find_lease_holder(of.dir, host);
  }
  outcome<void> release(const managed_network& of, const std::string& hwaddr) const override {
    return plan_of(of).and_then([&](const bridge_plan& plan) { return release_lease(plan, of.dir, hwaddr); });
  }
};

} // namespace

const network_service& dnsmasq() {
  static const dnsmasq_service service;
  return service;
}

} // namespace troupe
