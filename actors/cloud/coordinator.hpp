#pragma once

#include "actors/cloud/cloud_host.hpp"
#include "actors/cloud/control_plan.hpp"

namespace troupe::cloud {

std::vector<control_facts> control_facts_of(const snapshot& records, const assignments& members);
/// The hosts whose disks are to hold data.
std::vector<storage_host> storage_hosts_of(const snapshot& records, const assignments& members);
ceph_layout wanted_layout(const snapshot& records, const cloud_spec& spec, const assignments& members);

/// When the next offline control member counts as lost; nullopt if none is about to.
std::optional<std::chrono::nanoseconds> time_until_lost(const snapshot& records);

/// Whether it is this member's turn to `coordinate`.
bool is_coordinator(const snapshot& records);
/// The work that one member does for the whole cloud: it moves the control role, removes from Ceph and OVN what has
/// left, and adapts Ceph's layout. Does nothing on the other members. fault::unavailable: a change is under way.
/// Blocks.
outcome<void> coordinate(cloud_host& host);

} // namespace troupe::cloud
