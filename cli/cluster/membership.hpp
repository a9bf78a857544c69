#pragma once

#include "cli/http/server.hpp"
#include "cli/remote/join_token.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

// How a server becomes a member; `cluster` and `init` both do it this way.

/// The server's name in its cluster; empty if it is in none.
outcome<std::string> member_name(const server& daemon);

/// The name of this host without its domain.
std::string usual_member_name();

/// Founds or joins a cluster. `wish` is the body of PUT /1.0/cluster, whose server_address may be left out. Returns a
/// sentence that says what the server is now.
outcome<std::string> become_member(const server& daemon, nlohmann::json wish);

struct invitation {
  std::string token;
  std::string operation; // its path: deleting it revokes the token
};
outcome<invitation> invite_member(const server& daemon, const std::string& name);

outcome<join_token> read_member_token(const std::string& text);

/// Things that have keys of their own on each member.
struct member_key_owner {
  const char *entity, *noun, *option, *form;
};
inline constexpr member_key_owner member_key_owners[] = {
    {"storage-pool", "storage pool", "--storage", "POOL,KEY=VALUE"},
    {"network", "network", "--network", "NETWORK,KEY=VALUE"},
};

/// "default,source=/dev/sdb" as an entry of member_config.
outcome<nlohmann::json> read_member_key(const member_key_owner& of, const std::string& typed);

} // namespace troupe
