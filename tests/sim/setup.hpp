#pragma once

#include "tests/sim/client.hpp"

namespace troupe::sim {

inline constexpr const char *local_pool = "local", *shared_pool = "shared";
/// Begins the names of the instances that run from the start, and that no operator stops, renames or deletes.
inline constexpr std::string_view kept_prefix = "kept-";
/// These begin the names of instances that only one operator uses.
inline constexpr std::string_view private_prefix = "private-", ephemeral_prefix = "private-ephemeral-";

/// What a seed's cluster has. Each part costs time, so no seed has all.
struct scenario {
  enum class fourth_host : uint8_t { none, joins, leaves };
  fourth_host fourth = fourth_host::none;
  bool has_cloud = false, has_backups = false;
};
/// At random. It can be replaced until `form_cluster`.
scenario& chosen_scenario();

/// Starts the hosts, and makes them a cluster with those two pools and automatic failover. Needs a fiber.
void form_cluster();
/// The request by which that host joins, with a new token from `member`. Needs a fiber.
outcome<rest_call> join_request(host& member, const host& newcomer);
json empty_instance(const std::string& name, const std::string& pool);
/// For an instance that no operator stops. It may be ephemeral, and must then survive each stop by the server.
json lasting_instance(const std::string& name, const std::string& pool);

inline std::string address_of_host(const host& one) { return "127.0.0." + std::to_string(one.id) + ":8443"; }

} // namespace troupe::sim
