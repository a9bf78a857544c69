#pragma once

#include <nlohmann/json_fwd.hpp>
#include <set>
#include <string>
#include <string_view>

namespace troupe {

/// What `troupe init` says about a storage driver. The web UI has the same texts in pool_form.tsx.
struct driver_description {
  const char* name;
  const char* summary;
  const char* packages;        // the Debian packages that the driver needs; null: none
  const char* existing;        // what `source` can be
  bool source_is_name = false; // `source` can also be a name instead of a path
};

/// In order of preference.
inline constexpr driver_description driver_descriptions[] = {
    {"zfs", "instant snapshots and copies, checksums and compression; uses more memory",
     "zfsutils-linux and zfs-dkms from contrib", "block device, ZFS pool or dataset", true},
    {"btrfs", "instant snapshots and copies, with the standard kernel; best for containers", "btrfs-progs",
     "block device or btrfs path"},
    {"dir", "plain directories on any file system; snapshots and copies are slower", nullptr, "directory"},
    {"lvm", "a logical volume for each instance, with strict size limits; good for VMs",
     "lvm2 and thin-provisioning-tools", "block device or volume group", true},
    {"ceph", "volumes in an existing Ceph cluster, so that instances can fail over", "ceph-common", "OSD pool", true},
};

/// Returns null for a driver that this client does not know.
const driver_description* describe_driver(std::string_view name);

/// The drivers that the host can use, from the response to GET /1.0.
std::set<std::string> supported_drivers(const nlohmann::json& server_info);

/// "install btrfs-progs" if `driver` is not in `supported` and a package provides it; otherwise empty.
std::string install_hint(const std::set<std::string>& supported, const std::string& driver);

} // namespace troupe
