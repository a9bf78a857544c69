#pragma once

#include "actors/cloud/cloud_host.hpp"

namespace troupe::cloud {

// A host that restarts with newer packages must not get ahead of the order in which Ceph and OVN are upgraded. Both
// functions block, and fail with fault::busy while the service has to wait.

/// For an OSD, manager or metadata server. It starts anyway if Ceph cannot serve its data.
outcome<void> check_monitors_upgraded(cloud_host& host, const share& of);
/// For ovn-northd. Converts the databases once all members have its release.
outcome<void> check_schemas_upgraded(cloud_host& host, const share& of);

} // namespace troupe::cloud
