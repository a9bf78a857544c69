#pragma once

#include "messages/error.hpp"

#include <map>
#include <nlohmann/json_fwd.hpp>
#include <set>
#include <string>

namespace troupe {

class server;

/// What `troupe init` needs to know of the host and of the server before it proposes anything.
struct surroundings {
  std::string pool;              // the present pool to use; empty: none yet
  std::string bridge;            // the present managed bridge; empty: none yet
  std::string free_bridge_name;  // "troupebr0", or the next that no interface has
  std::set<std::string> drivers; // of the storage pools that the server can make
  bool profile_has_root = false, profile_has_nic = false;
};

outcome<surroundings> look_around(const server& daemon);

struct pool_wish {
  std::string name = "default";
  std::string driver; // "btrfs"
  std::string source; // a path, dataset or volume group; empty: the server creates a loop file or directory
  std::string size;   // of the loop file, e.g. "10GiB"; empty: the server's choice
  std::map<std::string, std::string> options; // other keys
};

struct bridge_wish {
  std::string name;
  std::string ipv4 = "auto", ipv6 = "auto"; // "auto", "none" or a CIDR address; IPv4 also "fan"
  bool ipv4_nat = true, ipv6_nat = true;
};

nlohmann::json pool_entry(const pool_wish& wish);
nlohmann::json network_entry(const bridge_wish& bridge);

/// The default profile with what it lacks of a root disk on `pool` and a card on `bridge` (each may be empty: none).
nlohmann::json profile_entry(const surroundings& found, const std::string& pool, const std::string& bridge);

} // namespace troupe
