#pragma once

#include "actors/records/ovn_records.hpp"

namespace troupe {

// OVN networks of all projects share their uplinks. These rules keep each to its own addresses there.

/// Addresses that an OVN network uses on its uplink.
struct uplink_claim {
  enum kind_of : uint8_t { router, subnet, nat_address, listener, nic_route };
  kind_of kind;
  cidr addresses;
  network_id network;
  std::string nic = {}; // of a nic_route

  bool operator==(const uplink_claim&) const = default;
};
using uplink_claims = std::vector<uplink_claim>;

/// With those of its forwards, load balancers and NICs. `network` need not be committed.
uplink_claims claims_of(const snapshot& records, const managed_network& network);
/// Of all networks with the uplink, and of the uplink's own forwards.
uplink_claims claims_on(const snapshot& records, const managed_network& uplink, const network_id& except = {});

/// Whether the uplink offers the addresses.
outcome<void> check_offered(const managed_network& uplink, const uplink_claim& claim);
/// Whether a project with this config may use the network's uplink, and these addresses on it.
outcome<void> check_granted(const config_map& project, const managed_network& network, const uplink_claims& claims);
/// Whether the uplink offers the addresses, the project may use them, and `others` leave them free. An error does not
/// name who has them. The commit must be `in_turn_with_networks`.
outcome<void> check_claims(const snapshot& records, const managed_network& network, const uplink_claims& wanted,
                           uplink_claims others);
/// The same against all committed claims. Those of `wanted` that are committed pass.
outcome<void> check_new_claims(const snapshot& records, const managed_network& network, uplink_claims wanted);

/// A random listen address of that family that `check_new_claims` accepts.
outcome<cidr> free_listen_address(const snapshot& records, const managed_network& network, int family);

} // namespace troupe
