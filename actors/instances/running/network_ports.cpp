#include "actors/instances/running/network_ports.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/networks/networks.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"

namespace troupe {
namespace {

attach_nic attach_request(const instance& me, nic_facts nic) {
  // Aliases need an address that is known in advance.
  const std::string aliases{get(me.expanded_config(), "oci.dns.aliases")};
  if (!aliases.empty()) nic.config.emplace("dns.aliases", aliases);
  const bool allocates_ipv4 =
      needs_allocation(nic, "ipv4") || (!aliases.empty() && get(nic.config, "ipv4.address").empty());
  return {network_of_nic(me.services.db.read(), me.project, nic.config),
          {me.key() + '.' + nic.device, nic.hwaddr, dns_name(me.project, me.name), nic.ipv4, nic.ipv6},
          {nic.host_name, nic.config, allocates_ipv4, needs_allocation(nic, "ipv6"), me.id() + '/' + nic.device}};
}

} // namespace

outcome<config_map> attach_nics(const instance& me, const std::vector<nic_facts>& nics) {
  config_map allocated;
  for (const auto& nic : nics) {
    if (!nic.managed) continue;
    const auto request = attach_request(me, nic);
    const auto addresses = TRY(me.ask<host_addresses_reply>(role::networks, request));
    if (request->getAllocateIpv4()) allocated[allocation_key(nic.device, "ipv4")] = addresses->getIpv4();
    if (request->getAllocateIpv6()) allocated[allocation_key(nic.device, "ipv6")] = addresses->getIpv6();
  }
  return allocated;
}

void detach_nics(const instance& me, const std::vector<nic_facts>& nics) {
  std::set<std::pair<network_id, std::string>> ports;
  for (const auto& nic : nics)
    if (nic.managed) ports.emplace(network_of_nic(me.services.db.read(), me.project, nic.config), nic.device);
  for (const auto& [network, device] : ports)
    tell(me.actor, me.services.find(role::networks),
         detach_nic{network, me.key() + '.' + device, me.id() + '/' + device});
}

std::vector<nic_facts> possible_nics(const instance& me) {
  const auto guest = me.state.guest();
  return guest ? possible_nics(me, guest->devices->live()) : possible_nics(me, {});
}

std::vector<nic_facts> possible_nics(const instance& me, const expansion& live) {
  auto nics = nics_of(live);
  const auto records = me.services.db.read();
  if (const auto spec = me.spec())
    std::ranges::move(nics_of(with_ports(records, expand(records, *spec->view()))), std::back_inserter(nics));
  return nics;
}

std::vector<nic_facts> nics_not_in(std::vector<nic_facts> nics, const std::vector<nic_facts>& others) {
  std::erase_if(nics, [&](const nic_facts& nic) {
    return std::ranges::any_of(
        others, [&](const nic_facts& other) { return other.device == nic.device && other.network == nic.network; });
  });
  return nics;
}

} // namespace troupe
