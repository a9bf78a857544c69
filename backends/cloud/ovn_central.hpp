#pragma once

#include "backends/cloud/cloud_model.hpp"
#include "messages/error.hpp"

// The cloud's OVN databases and ovn-northd on this host. All functions block, and are idempotent.
namespace troupe::cloud {

struct ovn_database {
  std::string_view word, name; // "nb", "OVN_Northbound"
  int port, raft_port;
};
inline constexpr ovn_database ovn_databases[] = {{"nb", "OVN_Northbound", 6641, 6643},
                                                 {"sb", "OVN_Southbound", 6642, 6644}};
inline constexpr const ovn_database &northbound_database = ovn_databases[0], &southbound_database = ovn_databases[1];

/// "ssl:10.0.0.1:6641,ssl:10.0.0.2:6641"
std::string servers_of(const ovn_database& database, const assignments& members);

struct tls_files {
  std::string key, certificate; // the certificate is its own CA
};
/// Also creates the directories of OVN's sockets and logs.
outcome<tls_files> write_ovn_keys(const share& of);

/// Both return the command that runs the server in the foreground.
outcome<names> prepare_database(const share& of, const ovn_database& database);
outcome<names> prepare_northd(const share& of);

// These ask this host's database servers. fault::unavailable: not yet.

/// Succeeds if both are members of their clusters, and have a leader.
outcome<void> check_databases_joined();
/// Removes that member's servers from the clusters, and succeeds once they are out.
outcome<void> remove_from_databases(const assignment& member);
outcome<void> delete_chassis(const std::string& name);
/// Deletes it unless its tunnels end at that address. Its ovn-controller registers it again.
outcome<void> delete_outdated_chassis(const std::string& name, const std::string& address);
/// Sends a change through both databases and ovn-northd. Returns its number, nb_cfg.
outcome<int64_t> probe_northd();
/// The last such change that each chassis has applied, by its name.
outcome<std::map<std::string, int64_t>> progress_of_chassis();
/// Whether the databases have the installed schemas.
outcome<bool> has_installed_schemas();
outcome<std::string> database_server_version();
/// Converts the databases to the installed schemas.
outcome<void> convert_databases(const share& of);

} // namespace troupe::cloud
