#pragma once

#include "actors/cloud/cloud_host.hpp"

// What each member does for the cloud. All functions block.
namespace troupe::cloud {

/// Makes this host run what its assignment says, and reports the result in its status. It starts the services without a
/// quorum too, because the instances need them. fault::unavailable: something is not up yet.
outcome<void> apply_share(cloud_host& host);

/// Writes the files with which this host's pools reach the cloud's Ceph.
outcome<void> write_client_files(cloud_host& host);

/// Upgrades the packages if the assignment asks for it, and reports the result.
outcome<void> install_upgrades(cloud_host& host);

/// The host goes down, and its instances have stopped.
void stop_services_with_host(cloud_host& host);

/// Stops the services, and removes the cloud's settings from the host. Their data and disks stay as they are.
outcome<void> clear_services(service_set& processes, const state_dir& dir);

} // namespace troupe::cloud
