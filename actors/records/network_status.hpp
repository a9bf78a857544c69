#pragma once

#include "actors/records/members.hpp"
#include "messages/network_status.capnp.h"
#include "net/network_setup.hpp"

namespace troupe {

// table::network_status: what this host has observed of its networks. Only a network's actor writes its records, and in
// a cluster the other members read copies in table::reports. The keys are PROJECT/NETWORK/KIND/NAME.

namespace status_kind {
inline constexpr std::string_view port = "port";     // INSTANCE.DEVICE -> NetworkPort
inline constexpr std::string_view name = "name";     // INSTANCE.DEVICE -> NetworkName
inline constexpr std::string_view health = "health"; // listen address -> BackendHealth
} // namespace status_kind

/// Without a name: the prefix of all records of that kind.
inline std::string status_key(const network_id& id, std::string_view kind, std::string_view name = {}) {
  return id.key() + '/' + std::string{kind} + '/' + std::string{name};
}

using status_visitor = std::function<void(const std::string& name, std::string_view bytes)>;
/// This host's records.
void each_own_status(const snapshot& records, const network_id& id, std::string_view kind, const status_visitor& visit);
/// Those that a cluster member has reported.
void each_reported_status(const snapshot& records, member_id member, const network_id& id, std::string_view kind,
                          const status_visitor& visit);

/// "online" or "offline" by `listen_ports::health_key`, as the member of the load balancer has found (0: OVN).
config_map backend_health(const snapshot& records, member_id member, const network_id& id, const cidr& address);

} // namespace troupe
