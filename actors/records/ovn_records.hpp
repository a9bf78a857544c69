#pragma once

#include "actors/records/members.hpp"
#include "messages/network_ovn.capnp.h"
#include "net/ovn/ovn_config.hpp"

namespace troupe {

// table::ovn, which is replicated. NETWORK is PROJECT/NAME, and NIC is PROJECT/INSTANCE/DEVICE.
//
//   owner                   the word in the names of our rows. It exists as long as OVN may have any
//   chassis/LOCATION        OvnChassis, by that member
//   port/NETWORK/NIC        OvnPort
//   revision/NETWORK        a rising number. Every change of the network's ports is conditional on it
//   health/NETWORK/ADDRESS  BackendHealth of a load balancer

inline constexpr char ovn_owner_key[] = "owner", ovn_chassis_prefix[] = "chassis/", ovn_port_prefix[] = "port/";
inline std::string ovn_key(std::string_view kind, const network_id& network, std::string_view name = {}) {
  return std::string{kind} + '/' + network.key() + '/' + std::string{name};
}
/// Of a key of the last three kinds.
inline network_id network_of_ovn_key(std::string_view key) { return network_id::of_key(key.substr(key.find('/') + 1)); }
/// Of a port's key.
inline std::string nic_of_ovn_key(std::string_view key) {
  return std::string{key.substr(ovn_key("port", network_of_ovn_key(key)).size())};
}
/// PROJECT/INSTANCE
inline std::string instance_of_nic(std::string_view nic) { return network_id::of_key(nic).key(); }

/// Empty: OVN is not in use.
std::string ovn_owner(const snapshot& records);
uint64_t ovn_revision(const snapshot& records, const network_id& network);
/// Adds a rise of the revision, on condition that it is unchanged. Returns the new one.
uint64_t raise_ovn_revision(batch& into, const snapshot& records, const network_id& network);
/// This server's number, also without a cluster.
inline member_id own_number(const snapshot& records) { return std::max(own_member(records), first_member); }

/// schema::OvnPort
struct ovn_port {
  struct place {
    member_id member = 0;
    std::string host_name = {};
    bool operator==(const place&) const = default;
  };
  std::string hwaddr = {};
  std::vector<cidr> addresses = {};
  config_map options = {};
  bool active = false;
  place bound = {}, arriving = {};

  static ovn_port from_bytes(std::string_view bytes);
  std::string bytes() const;
  bool operator==(const ovn_port&) const = default;

  /// Null: the NIC does not exist on that member.
  const place* place_on(member_id member) const;
  std::vector<cidr> routes(bool external) const;
  bool is_static(const cidr& address) const {
    return parse_ip(get(options, family_word(address.family) + ".address")) == address;
  }
};
using ovn_ports = std::map<std::string, ovn_port>; // by NIC
/// `nic_prefix`: "PROJECT/INSTANCE/" for those of one instance.
ovn_ports ports_of(const snapshot& records, const network_id& network, std::string_view nic_prefix = {});

struct ovn_chassis {
  std::string name = {};
  std::vector<std::string> uplinks = {};
  bool operator==(const ovn_chassis&) const = default;
};
/// Without a name if the member has reported none.
ovn_chassis chassis_of(const snapshot& records, member_id member);
write put_chassis(member_id member, const ovn_chassis& chassis);

/// As the cluster has it, whether or not this member has followed. nullopt: there is no such network.
std::optional<managed_network> shared_network(const snapshot& records, const network_id& id);
std::optional<managed_network> ovn_network(const snapshot& records, const network_id& id);
/// `project` empty: of all.
std::vector<managed_network> ovn_networks_in(const snapshot& records, std::string_view project = {});
std::optional<managed_network> uplink_of(const snapshot& records, const managed_network& network);
std::vector<managed_network> networks_with_uplink(const snapshot& records, std::string_view uplink);

/// The networks that the peers of a network name, by the peer's name.
std::map<std::string, network_id> peer_targets(const snapshot& records, const network_id& network);
/// Whether `target` has a peer that names `network`.
bool accepts_peer(const snapshot& records, const network_id& target, const network_id& network);
/// Those that have asked for each other.
std::vector<managed_network> peered_networks(const snapshot& records, const network_id& network);

/// Adds the erasing of all records of a network.
void erase_ovn_records(batch& into, const snapshot& records, const network_id& network);
/// Adds the writes by which a stopped instance keeps its addresses under a new name. Both are PROJECT/NAME.
void rename_ovn_ports(batch& into, const snapshot& records, const std::string& from, const std::string& to);

} // namespace troupe
