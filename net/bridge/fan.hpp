#pragma once

#include "net/bridge/bridge_ports.hpp"

namespace troupe {

// The fan overlay: each cluster member has a /24 of the overlay on its bridge, and routes to the others through one
// VXLAN interface. The kernel needs no fan support, and the underlay no multicast.

inline bool is_fan(const config_map& config) { return get(config, "bridge.mode") == "fan"; }
inline std::string fan_link_name(const std::string& bridge) { return bridge + "-fan"; }
inline constexpr uint16_t fan_port = 8472;

outcome<void> check_fan_config(const config_map& config);
/// Fills in this host's address in the underlay, and for a new network NAT and the MTU. Reads the host.
outcome<config_map> complete_fan_config(const std::string& name, config_map config, bool is_new);

cidr fan_overlay(const config_map& config);
/// The address of a member's bridge, such as 240.0.2.1/24.
outcome<cidr> fan_gateway(const config_map& config, uint32_t member);
/// The bytes that the encapsulation adds.
inline uint32_t fan_overhead(int underlay_family) { return underlay_family == AF_INET ? 50 : 70; }

struct fan_member {
  cidr gateway, underlay;

  /// See `acl_setup::relays`. No instance has the first address of a subnet.
  cidr relay() const { return network_of(gateway); }
};
struct fan_plan {
  uint32_t vni = 0;
  fan_member own;
  std::vector<fan_member> peers;
};
/// nullopt: the network is not a fan, or no other member has it.
std::optional<fan_plan> plan_fan(const network_setup& setup);

/// Creates the VXLAN interface, and makes its routes and neighbors those of the peers.
outcome<void> apply_fan(nl_sock* socket, const std::string& bridge, const fan_plan& fan, uint32_t mtu,
                        repair_list& changes);

} // namespace troupe
