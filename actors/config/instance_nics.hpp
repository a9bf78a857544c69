#pragma once

#include "actors/records/records.hpp"
#include "net/nic.hpp"
#include "net/nic_rules.hpp"

#include <vector>

namespace troupe {

struct nic_plan;

/// A network card as the expanded devices and the volatile keys describe it.
struct nic_facts {
  std::string device, network, bridge, host_name, name, hwaddr, ipv4, ipv6;
  uint32_t mtu = 0;
  bool managed = false; // perhaps on one of our networks, which then knows it by name and address
  nic_kind kind = nic_kind::bridged;
  config_map config = {};
  std::string allocated_ipv4 = {}, allocated_ipv6 = {}; // by its network, see needs_allocation
};
/// A card of a bridge is the same whether it names it as "network" or as "parent". Of a bridge of the host's own there
/// is no record, and nobody to tell of the card. What other networks decide of a card must be among its options: see
/// with_ports.
std::vector<nic_facts> nics_of(const expansion& effective);

/// Whether the NIC may send only from its own addresses of the family ("ipv4", "ipv6"). ACLs of its own imply that.
bool filters_addresses(const config_map& nic, const std::string& family);
/// Its routes, and its external routes.
std::vector<std::string> routes_to(const config_map& nic, const std::string& family);
/// Whether the NIC filters this family ("ipv4", "ipv6") without a configured address. Its network then allocates one.
bool needs_allocation(const nic_facts& nic, std::string_view family);
/// The config key of the allocated address. It is stored in the status of a running instance, never in its record.
std::string allocation_key(std::string_view device, std::string_view family);
bool is_allocation_key(std::string_view key);

/// The same card as the driver, the kernel's links and the firewall see it.
nic_plan plan_of(const nic_facts& nic);
/// `table`: the name of the instance's firewall tables, which no other instance has.
nic_link link_of(const nic_facts& nic, const std::string& table);
nic_rules rules_of(const nic_facts& nic);

/// Gives every nic without one a MAC and a host-side name, as volatile keys; drops those of devices that are gone.
/// Gives the instance the id by which cloud-init knows it: another one after each change of what cloud-init is told, so
/// that it runs anew. `own_config` has a "volatile.uuid".
void settle_volatile(const std::string& name, config_map& own_config, const expansion& effective);

} // namespace troupe
