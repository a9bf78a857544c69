#include "actors/jobs/restored_ports.hpp"

#include "actors/records/ovn_records.hpp"
#include "actors/records/records.hpp"

namespace troupe {

batch plan_restored_port(const snapshot& records, const std::string& key, std::string_view stored) {
  if (!key.starts_with(ovn_port_prefix)) return {};
  auto network = network_of_ovn_key(key);
  auto nic = nic_of_ovn_key(key);
  if (!ovn_network(records, network) || !records.get(table::instances, instance_of_nic(nic))) return {};
  auto was = ovn_port::from_bytes(stored);
  batch out{{}, {{table::ovn, key, ovn_port{was.hwaddr, was.addresses, was.options}.bytes()}}};
  for (const auto& [other, port] : ports_of(records, network)) {
    if (other == nic && (port.active || port.addresses == was.addresses || port.options != was.options)) return {};
    auto taken = std::ranges::find_first_of(port.addresses, was.addresses);
    if (other == nic || taken == port.addresses.end()) continue;
    if (port.active || port.is_static(*taken)) return {};
    out.writes.push_back(erase(table::ovn, ovn_key("port", network, other)));
  }
  raise_ovn_revision(out, records, network);
  return out;
}

} // namespace troupe
