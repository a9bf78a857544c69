#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"
#include "net/bridge/bridge_ports.hpp"
#include "net/firewall/tables.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace troupe {

/// What a managed bridge should be. Addresses are CIDR ("10.1.2.1/24"), empty: none.
struct bridge_plan {
  std::string name; // interface name, at most 15 bytes
  std::string hwaddr;
  uint32_t mtu = 1500;
  std::string ipv4, ipv6;
  bool ipv4_nat = false, ipv6_nat = false;
  bool ipv4_dhcp = true, ipv6_dhcp = true, ipv6_stateful = false;
  bool ipv4_routing = true, ipv6_routing = true;
  bool ipv4_firewall = true, ipv6_firewall = true;
  std::string ipv4_ranges, ipv6_ranges; // "first-last[,first-last]", empty: the whole subnet
  std::string ipv4_expiry = "1h", ipv6_expiry = "1h";
  std::string ipv4_gateway;
  std::string domain = "lxd";
  std::vector<std::string> dns_search; // told by DHCP; empty: the domain
  std::string dns_mode = "managed";    // managed, dynamic, none
  std::string raw_dnsmasq;
  std::string ipv4_nat_address, ipv6_nat_address;
  bool ipv4_nat_after = false, ipv6_nat_after = false; // the host's own NAT rules
  bool snooping = true;
  std::vector<cidr> routes;
  std::vector<external_interface> external;
  std::vector<own_link> tunnels;
  std::optional<cidr> overlay; // of a fan
};

/// Checks the config of a network of type bridge against its key table: unknown key, bad value, contradiction.
outcome<void> check_bridge_config(const config_map& config);
/// Fills in what LXD fills in at creation: missing addresses become "auto", auto ones a free subnet with NAT on (IPv6:
/// "none" where the host has IPv6 disabled). hwaddr is not stored but derived. `taken`: subnets of other networks of
/// this daemon, as CIDR; a chosen or given address that overlaps one of them is refused (in_use).
outcome<config_map> complete_bridge_config(config_map config, const std::vector<std::string>& taken);
/// The part of it that also holds for an update, where a missing address means none: only "auto" is replaced.
outcome<config_map> resolve_bridge_addresses(config_map config, const std::vector<std::string>& taken);
/// Checks the config (as above, and that no address is still "auto") and types it. Without bridge.hwaddr the MAC
/// is 00:16:3e and three bytes hashed from name and addresses: stable as long as these are.
outcome<bridge_plan> plan_bridge(const std::string& name, const config_map& config, uint32_t member = 1);

/// Makes the kernel's bridge equal to the plan, with its addresses and the forwarding sysctls. A second call changes
/// nothing and drops no packet. in_use: the name belongs to a link that is no bridge; unsupported: the host has no
/// IPv6.
outcome<network_applied> apply_bridge(const bridge_plan& plan, const network_setup& setup = {.prunes = true});
/// The same for what surrounds the bridge: its routes, tunnels, external interfaces and the fan. A file in the
/// network's directory lists them, so that those of an earlier config are removed. What fails becomes
/// `applied.problem`.
outcome<void> apply_bridge_extras(const bridge_plan& plan, const network_setup& setup, network_applied& applied);
/// Whether the ports of instances need `set_hairpin`.
bool needs_hairpin(const network_setup& setup);
/// Removes the interfaces that `apply_bridge_extras` has created.
outcome<void> remove_bridge_extras(const std::string& dir);
/// Whether the kernel can send the packets between a bridge's ports through the IP firewall (br_netfilter).
bool has_bridge_netfilter();
/// Deletes it; a bridge that is gone is fine, a link of that name that is no bridge is in_use.
outcome<void> remove_bridge(const std::string& name);

/// NAT, the input of DHCP and DNS, forwarding, ACLs and listeners.
outcome<firewall_table> bridge_firewall(const bridge_plan& plan, const network_setup& setup = {});

} // namespace troupe
