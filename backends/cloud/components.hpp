#pragma once

#include "backends/cloud/cloud_model.hpp"

// The programs of a cloud on this host. All functions block.
namespace troupe::cloud {

/// What this host has for each part of a cloud. `runs_cloud`: its files and ports are those of its own services.
std::vector<component> list_components(bool runs_cloud);
/// Of the installed Ceph and OVN, as far as the cloud has them.
config_map installed_versions(const cloud_spec& spec);

bool has_kernel_datapath();
/// The program of the test instances, which must need no libraries.
inline constexpr const char* busybox_path = "/bin/busybox";

/// The commands that upgrade those of the cloud's packages that are installed.
std::vector<names> upgrade_commands();

} // namespace troupe::cloud
