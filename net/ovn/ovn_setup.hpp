#pragma once

#include "net/ovn/ovn_config.hpp"

namespace troupe {

/// The names of one network's rows. They all start with `prefix`, which starts with that of the owner.
struct ovn_names {
  std::string prefix;

  /// `owner` tells the rows of a server or cluster from those of others in the same database.
  ovn_names(std::string_view owner, const network_id& network);
  static std::string owner_prefix(std::string_view owner) { return "troupe_" + std::string{owner} + '_'; }
  /// The prefix in the key of a row, or in the name of an ACL.
  static std::string prefix_in(std::string_view owner, std::string_view key);
  /// In ovn-bridge-mappings.
  static std::string physical_network(std::string_view owner, const std::string& uplink) {
    return owner_prefix(owner) + uplink;
  }

  std::string inner_switch() const { return prefix + "int"; }
  std::string outer_router_port() const { return prefix + "router_ext"; }
  /// In the southbound database: the part of that port that the gateway has.
  std::string gateway_port() const { return "cr-" + outer_router_port(); }
  /// `nic`: PROJECT/INSTANCE/DEVICE
  std::string port(std::string_view nic) const { return prefix + "nic_" + hash(nic); }
  /// Users' text never becomes part of a name or a match.
  static std::string hash(std::string_view text);
};

/// The entry of the inner switch's `external_ids` with `ovn_setup::revision`.
inline constexpr char ovn_revision_key[] = "troupe-revision";

/// The logical port of a NIC.
struct ovn_nic {
  std::string key; // PROJECT/INSTANCE/DEVICE
  std::string hostname, hwaddr;
  std::vector<cidr> addresses; // at most one of each family.
  std::vector<cidr> routes, external_routes;
  acl_policy policy;
  std::vector<std::string> chassis = {}; // that may bind it: two during a live migration
  bool active = false;
  bool is_open = false; // where neither it nor DHCP has chosen an address, it may use any of the subnet
  std::string parent_port = {}, vlan = {}; // of a nested NIC
  std::array<uint64_t, 2> rates = {};      // in bits per second, by acl_direction; 0: no limit

  std::optional<cidr> address(int family) const;
};

/// A network that has agreed to a peering.
struct ovn_peer {
  managed_network network;
  std::vector<cidr> prefixes; // its subnets, and the routes of its NICs
};

/// An OVN network with all that depends on it.
struct ovn_setup {
  managed_network network;
  std::string owner;
  uint64_t revision = 0;
  std::optional<managed_network> uplink = {};
  std::vector<std::string> gateways = {}; // the chassis that may connect it to the uplink
  std::vector<ovn_nic> nics = {};
  acl_setup acls = {};
  std::vector<address_listener> listeners = {};
  std::vector<ovn_peer> peers = {};

  ovn_names names() const { return {owner, network.id()}; }
  /// Whether the address is in one of the network's subnets.
  bool is_internal(const cidr& address) const;
  /// The DNS servers that instances are given.
  std::vector<cidr> resolvers(const ovn_family& of) const;
};

} // namespace troupe
