#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/members.hpp"

namespace troupe {

/// With the keys that a joining member may want to give its pools and networks.
message<schema::Cluster> show_cluster(const snapshot& records);
std::vector<message<schema::ClusterMember>> show_members(const services& with, const snapshot& records);
/// ClusterMemberState of this member: load, memory, room in its pools. Blocks.
std::string own_state_json(const services& with);

/// Appends `status` and `locations` of a pool or a network.
void write_presence(std::string& out, const snapshot& records, const record_key& thing, bool is_available = true);
/// Pools or networks that members have been given their own keys for, and that are not made yet: key -> type.
config_map pending_things(const snapshot& records, table where);

} // namespace troupe
