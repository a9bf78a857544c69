#include "actors/projects/ovn_nics.hpp"

#include "actors/projects/firewall_share.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/network_records.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<void> check_nesting(const std::vector<nic_facts>& all, const nic_facts& nic) {
  auto parent = get(nic.config, "nested"), vlan = get(nic.config, "vlan");
  if (parent.empty() != vlan.empty())
    return fail(fault::invalid, "on an OVN network, \"nested\" and \"vlan\" need each other");
  if (parent.empty()) return {};
  if (std::ranges::none_of(all, [&](auto& it) { return it.device == parent && it.kind == nic_kind::ovn; }))
    return fail(fault::invalid, "\"nested\" must name an OVN NIC of the instance that is not nested itself");
  for (auto& other : all)
    if (other.device != nic.device && get(other.config, "nested") == parent && get(other.config, "vlan") == vlan)
      return fail(fault::invalid, "device \"" + other.device + "\" already uses VLAN " + std::string{vlan});
  return {};
}

// An instance has no name here, so its own port is the one with its MAC address.
outcome<void> check_beside_ports(const snapshot& records, const std::string& project, const managed_network& network,
                                 const nic_facts& nic, const ovn_port& wanted, const config_map& had) {
  bool has_new_hwaddr = !get(nic.config, "hwaddr").empty() && get(nic.config, "hwaddr") != get(had, "hwaddr");
  if (!has_new_hwaddr && nic.ipv4.empty() && nic.ipv6.empty() && wanted.routes(true).empty()) return {};
  std::string own;
  for (auto& [key, port] : ports_of(records, network.id())) {
    bool is_same_device = key.starts_with(project + '/') && key.ends_with('/' + nic.device);
    if (is_same_device && (port.hwaddr == wanted.hwaddr ||
                           (!had.empty() && port.options == wanted_port(had, {}).options && !port.options.empty()))) {
      own = key;
      continue;
    }
    for (auto& address : port.addresses)
      if (wanted.is_static(address) && get(had, family_word(address.family) + ".address") !=
                                           get(nic.config, family_word(address.family) + ".address"))
        return fail(fault::in_use,
                    "address " + ip_text(address) + " is in use on network " + network.name + " by another NIC");
    if (has_new_hwaddr && port.hwaddr == wanted.hwaddr)
      return fail(fault::in_use, "hwaddr " + port.hwaddr + " is in use on network " + network.name + " by another NIC");
  }
  auto claims = claims_of_port(network.id(), own, wanted);
  for (auto& route : wanted_port(had, {}).routes(true))
    std::erase_if(claims, [&](auto& claim) { return claim.addresses == route; });
  return check_new_claims(records, network, claims);
}

outcome<void> check_ovn_nic(const snapshot& records, const expansion& effective, const nic_facts& nic,
                            const config_map& had, bool may_share) {
  auto network = ovn_network(records, network_of_nic(records, effective.project, nic.config));
  if (!network || nic.config == had) return {};
  auto wanted = wanted_port(nic.config, nic.hwaddr);
  if (std::ranges::any_of(wanted.options, [](const auto& one) { return one.first.starts_with("limits."); }) &&
      !all_members_have_format(records, tenancy_format))
    return fail(fault::unsupported, "a rate limit on OVN needs all cluster members to be upgraded");
  TRY(check_port_fits(*network, wanted, reserved_addresses(records, *network)));
  if (acl_names(nic.config) != acl_names(had)) TRY(check_firewall_share(records, network->id(), acl_names(nic.config)));
  return may_share ? outcome<void>{} : check_beside_ports(records, effective.project, *network, nic, wanted, had);
}

} // namespace

ovn_port wanted_port(const config_map& device, const std::string& hwaddr) {
  ovn_port out{.hwaddr = lower(hwaddr), .options = device};
  std::erase_if(out.options, [](auto& entry) {
    return entry.second.empty() || !matches_key("ipv4. ipv6. limits. nested security.acls* vlan", entry.first);
  });
  return out;
}

uplink_claims claims_of_port(const network_id& network, const std::string& nic, const ovn_port& port) {
  uplink_claims out;
  for (auto& route : port.routes(true)) out.push_back({uplink_claim::nic_route, route, network, nic});
  return out;
}

std::vector<cidr> reserved_addresses(const snapshot& records, const managed_network& network) {
  std::vector<cidr> out;
  auto prefix = network.id().key() + '/';
  for (auto where : {network_tables().forwards, network_tables().load_balancers})
    records.scan(where, prefix, [&](std::string_view key, std::string_view bytes) {
      auto address = out.emplace_back(parse_ip(key.substr(prefix.size())).value_or(cidr{}));
      if (where == network_tables().load_balancers &&
          is_true(get(config_in(message<schema::NetworkLoadBalancer>::from_bytes(bytes)), "healthcheck")))
        for (auto& it : ovn_families(network))
          if (it.family == address.family) out.push_back(it.probe_address());
      return true;
    });
  return out;
}

outcome<void> check_port_fits(const managed_network& network, const ovn_port& port, const std::vector<cidr>& reserved) {
  auto families = ovn_families(network);
  if (port.hwaddr == inner_hwaddr(network)) return fail(fault::invalid, "hwaddr " + port.hwaddr + " is the router's");
  for (int family : ip_families) {
    auto word = family_word(family);
    auto it = std::ranges::find(families, family, &ovn_family::family);
    auto address = parse_ip(get(port.options, word + ".address"));
    bool has_routes = port.options.contains(word + ".routes") || port.options.contains(word + ".routes.external");
    if (!address && !has_routes) continue;
    if (it == families.end())
      return fail(fault::invalid, "network " + network.name + " has no \"" + word + ".address\"");
    if (!address && !it->dhcp && !it->slaac)
      return fail(fault::invalid, "without DHCP, its routes need \"" + word + ".address\"");
    if (!address) continue;
    auto refuse = [&](const std::string& why) {
      return fail(fault::invalid, word + ".address " + ip_text(*address) + ' ' + why);
    };
    if (!it->has_host(*address))
      return refuse("is not a host address of " + cidr_text(it->subnet()) + ", or is the router's");
    if (it->slaac && it->dhcp) return refuse("needs \"ipv6.dhcp.stateful\" on network " + network.name);
    if (std::ranges::count(reserved, *address) > 0)
      return refuse("is a listen address, or the source of health checks");
  }
  return {};
}

outcome<void> check_ovn_nics(const snapshot& records, const expansion& effective, const device_map& before,
                             bool may_share) {
  auto nics = nics_of(effective);
  for (auto& nic : nics) {
    if (!is_on_ovn(nic)) continue;
    auto had = before.find(nic.device);
    bool stays = had != before.end() && get(had->second, "network") == nic.network;
    auto good = check_nesting(nics, nic).and_then(
        [&] { return check_ovn_nic(records, effective, nic, stays ? had->second : config_map{}, may_share); });
    if (!good) return fail(good.error().code, "Device \"" + nic.device + "\": " + good.error().message);
  }
  return {};
}

} // namespace troupe
