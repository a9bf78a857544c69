#pragma once

#include "actors/records/members.hpp"
#include "messages/placement.capnp.h"
#include "scheduling/cluster_model.hpp"

namespace troupe {

// Reads the scheduler's model from the database. The leader keeps an index in table::counters, so that placing one
// instance reads none of the others (actors/store/placement_upkeep.hpp).

/// The format of cluster.mdb that all members need for the index, placement rules and rebalancing.
inline constexpr uint32_t placement_format = 13;

inline constexpr std::string_view placement_index_prefix = "placement/";
/// Present if the index is complete.
inline constexpr const char* placement_index_mark = "placement/indexed";
/// The entry of an instance in its placement group. Its value is the location. `group`: PROJECT/NAME.
std::string group_entry_key(std::string_view group, std::string_view instance_name);
/// When the instance last changed its member, or a rebalancing tried to move it. `instance`: PROJECT/NAME.
std::string last_move_key(std::string_view instance);
write last_move_now(std::string_view instance);

reservation reserved_on(const snapshot& records, std::string_view location);
write reservation_write(std::string_view location, const reservation& sum);

using load_record = message<schema::MemberLoad>;
/// Of table::reports.
std::string load_report_key(std::string_view location);
host_load load_in(schema::MemberLoad::Reader load);

placement_policy placement_policy_of(const snapshot& records);
/// Without groups and CPU features; see `add_group` and `add_cpu_features`. `members` are all of them.
cluster_model cluster_model_of(const snapshot& records, const std::vector<member_facts>& members);
/// They take a kilobyte for each member, and matter only to a live migration.
void add_cpu_features(cluster_model& into, const snapshot& records);
/// Without its instances.
group_model group_model_of(std::string_view record);
/// Adds the group with its instances, unless the model has it already or it does not exist. `key`: PROJECT/NAME.
void add_group(cluster_model& into, const snapshot& records, const std::string& key);
/// `member`: the one that has it, or 0.
instance_model instance_model_of(schema::InstanceType type, const expansion& effective, member_id member);

/// As in `member_model`.
inline std::string named_domain(schema::MemberSpec::Reader member) {
  return member.getFailureDomain() == "default" ? "" : text(member.getFailureDomain());
}

} // namespace troupe
