#pragma once

#include "actors/cloud/change_plan.hpp"

namespace troupe::cloud {

/// The plan of the action "recover", whose steps rebuild the monitors and OVN's databases from one member's data: after
/// they have lost their quorum for good, or their addresses. With a quorum, it replaces those that do not work.
outcome<void> plan_recovery(cloud_host& host, planned_change& plan);

} // namespace troupe::cloud
