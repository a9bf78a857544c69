#pragma once

#include "actors/cloud/change_plan.hpp"

namespace troupe::cloud {

// The plans that change Ceph's disks, or the disks of a pool. All block.

outcome<void> plan_new_disks(cloud_host& host, planned_change& plan);
outcome<void> plan_disk_removal(cloud_host& host, planned_change& plan);
outcome<void> plan_disk_replacement(cloud_host& host, planned_change& plan);
/// For the removal of that member.
outcome<void> plan_erasure_of_all(cloud_host& host, planned_change& plan, const assignment& member);
outcome<void> plan_pool(cloud_host& host, planned_change& plan);

} // namespace troupe::cloud
