#include "actors/instances/host/machine_links.hpp"

#include "actors/config/instance_nics.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "net/cidr.hpp"
#include "net/network_service.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

link_facts as_link(const guest_report::card& card) {
  link_facts link;
  link.name = card.name;
  link.hwaddr = card.hwaddr;
  link.type = card.type;
  link.mtu = static_cast<int>(card.mtu);
  link.up = card.state == "up";
  for (auto& one : card.addresses)
    link.addresses.push_back({one.family, one.address, std::to_string(one.prefix), one.scope});
  link.counters = {card.received,        card.sent,        card.packets_received, card.packets_sent,
                   card.errors_received, card.errors_sent, card.drops_received,   card.drops_sent};
  return link;
}

std::string prefix_of(const std::vector<cidr>& gateways, int family) {
  auto own = std::ranges::find(gateways, family, &cidr::family);
  return own != gateways.end() ? std::to_string(own->prefix) : std::string{};
}

void add_leases(services& with, link_facts& link, const std::string& network) {
  auto it = find_network(with.db.read(), {"default", network}, with.dir.networks);
  auto* driver = it ? find_network_driver(it->type) : nullptr;
  if (driver == nullptr || driver->service() == nullptr) return;
  auto leases = driver->service()->leases(*it);
  if (!leases) return;
  for (auto& lease : *leases) {
    bool v6 = lease.address.find(':') != lease.address.npos;
    if (lease.hwaddr != link.hwaddr) continue;
    link.addresses.push_back(
        {v6 ? "inet6" : "inet", lease.address, prefix_of(driver->gateways(*it), v6 ? AF_INET6 : AF_INET), "global"});
  }
}

void add_ovn_addresses(const snapshot& records, link_facts& link, const managed_network& network,
                       const std::string& project) {
  auto gateways = find_network_driver(network.type)->gateways(network);
  for (auto& [nic, port] : ports_of(records, network.id(), project + '/'))
    for (auto& address : port.hwaddr == lower(link.hwaddr) ? port.addresses : std::vector<cidr>{})
      link.addresses.push_back({address.family == AF_INET ? "inet" : "inet6", ip_text(address),
                                prefix_of(gateways, address.family), "global"});
}

} // namespace

std::vector<link_facts> links_of_machine(services& with, const std::optional<guest_report>& told,
                                         const expansion& effective) {
  std::vector<link_facts> out;
  if (told) {
    for (auto& card : told->cards) out.push_back(as_link(card));
    return out;
  }
  for (auto& nic : nics_of(effective)) {
    link_facts link;
    link.name = nic.name;
    link.hwaddr = nic.hwaddr;
    link.type = "broadcast";
    link.mtu = static_cast<int>(nic.mtu);
    link.up = true;
    if (auto network = ovn_network(with.db.read(), network_of_nic(with.db.read(), effective.project, nic.config)))
      add_ovn_addresses(with.db.read(), link, *network, effective.project);
    else if (nic.managed)
      add_leases(with, link, nic.network);
    out.push_back(std::move(link));
  }
  return out;
}

} // namespace troupe
