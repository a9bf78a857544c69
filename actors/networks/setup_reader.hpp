#pragma once

#include "actors/records/network_status.hpp"
#include "net/network_driver.hpp"

namespace troupe {

/// Collects all that depends on the network from one read view.
outcome<network_setup> read_setup(const snapshot& records, const network_driver& driver, managed_network network);

/// `whole`: with their subnets.
address_list addresses_of(const std::vector<cidr>& subnets, bool whole);
acl_policy policy_of_nic(const snapshot& records, const managed_network& network, const config_map& options);
/// Of the record of a name in `acl_policy::acls`, for a network in `project`.
inline std::string acl_key(const std::string& project, const std::string& name) {
  return name.find('/') == std::string::npos ? project + '/' + name : name;
}
/// Adds the ACLs that the policies of `acls` name.
outcome<void> read_acls(const snapshot& records, const std::string& project, acl_setup& acls);

/// The forwards and load balancers that this member, or OVN, has on the network, with the health of their backends.
outcome<std::vector<address_listener>> own_listeners(const snapshot& records, const network_id& id);
outcome<std::vector<address_listener>> listeners_on(const snapshot& records, const network_id& id, uint32_t member);

/// Whether the host's firewall has ACLs for the network or one of its NICs.
bool uses_acls(const snapshot& records, const managed_network& network);

} // namespace troupe
