#pragma once

#include "actors/cloud/change_plan.hpp"

// The plans of `cloud init`, `cloud add` and `cloud service add`.
namespace troupe::cloud {

/// These ask the members for their inventories, and block.
outcome<void> plan_init(cloud_host& host, planned_change& plan);
outcome<void> plan_addition(cloud_host& host, planned_change& plan);
outcome<void> plan_service(cloud_host& host, planned_change& plan);

/// Ignores the order of the servers, and their addresses, which a client knows only until they have joined.
bool is_same_setup(cloud_setup a, cloud_setup b);

/// The servers that have yet to join, as CloudPlan.joins.
nlohmann::json joins_of(const snapshot& records, const planned_change& plan);

/// Adds a problem if the chosen disk has the label of one of the cloud's OSDs, as a disk from another member has.
void check_not_an_osd(const snapshot& records, const inventory& has, const assigned_disk& chosen, planned_change& plan);

} // namespace troupe::cloud
