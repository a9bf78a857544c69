#pragma once

#include "backends/cloud/cloud_model.hpp"
#include "messages/error.hpp"

// Pure functions for the plan of a removal of Ceph disks.
namespace troupe::cloud {

/// The device that has the label of the disk's OSD now; null if there is none.
const host_disk* labelled_device(const inventory& has, const assigned_disk& disk);

/// The disk that "osd.N" or a path means now. `has` includes that path and the present paths of the member's disks.
/// A path that could mean both a present and a missing disk is refused.
outcome<assigned_disk> resolve_disk(const std::string& name, const assignment& member, const member_status& status,
                                    const inventory& has);

/// Whether these failure domains can hold `total` bytes in that many copies, with at most one copy in each.
bool has_space_for_copies(const std::map<std::string, uint64_t>& capacities, uint64_t total, uint32_t copies);

} // namespace troupe::cloud
