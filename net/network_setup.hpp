#pragma once

#include "net/acl/acl.hpp"
#include "net/forward/listener.hpp"

namespace troupe {

struct network_id {
  std::string project, name;

  /// Of its record.
  std::string key() const { return project + '/' + name; }
  /// Without the project.
  std::string url() const { return "/1.0/networks/" + name; }
  /// Unique on the host: for directories and firewall tables.
  std::string host_name() const { return project == "default" ? name : project + "__" + name; }
  static network_id of_key(std::string_view key) {
    auto rest = key.substr(key.find('/') + 1);
    return {std::string{key.substr(0, key.find('/'))}, std::string{rest.substr(0, rest.find('/'))}};
  }
  auto operator<=>(const network_id&) const = default; // NOLINT(modernize-use-nullptr): the compiler writes the 0
};

/// A network as one cluster member has it.
struct managed_network {
  std::string type, name;
  config_map config;
  std::string dir; // for its files on this host; the driver creates it if it needs one
  std::string project = "default";
  uint32_t member = 1; // the number of that member; 1 without a cluster
  int64_t created_at = 0;

  network_id id() const { return {project, name}; }
};

inline bool is_isolated(const config_map& network) { return is_true(get(network, "security.isolated")); }

/// The same network on another cluster member.
struct network_peer {
  managed_network network;
  std::string address; // of that member in the cluster, without a port
};

/// A network with all that depends on it: the one value that a driver applies.
struct network_setup {
  managed_network network;
  acl_setup acls = {};
  std::vector<address_listener> listeners = {}; // the forwards and load balancers of this member
  // Only for a network that spans the cluster:
  std::string address = {}; // of this member in the cluster
  std::vector<network_peer> peers = {};
  std::vector<std::pair<std::string, std::string>> peer_hosts = {}; // address and host name
  /// With ACLs, this member translates these for its own instances, whose addresses NAT would hide from the peer.
  std::vector<address_listener> peer_listeners = {};
  // From the network's actor:
  uint16_t log_group = 0; // nflog group for ACL hits
  int link_index = 0;     // of the last `apply`, to recognize a renamed link
  bool prunes = false;    // addresses that others have added to the link are removed
};

/// What was wrong on the host and has been corrected, in words: "recreated the bridge".
using repair_list = std::vector<std::string>;

struct network_applied {
  int link_index = 0;
  repair_list changes = {};
  bool reload = false;      // the network's service must read its files again
  std::string problem = {}; // the rest of the network works, but this waits for the host
};

} // namespace troupe
