#pragma once

#include "backends/storage/ceph/rbd_mapper.hpp"
#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/shared_volumes.hpp"

namespace troupe {

// The kernel mounts the file system that a stream holds.
inline constexpr storage_traits ceph_traits{.name = "ceph",
                                            .snapshots = true,
                                            .mounts = true,
                                            .streams = "rbd",
                                            .kernel_parses_streams = true,
                                            .is_remote = true};

extern const value_form ceph_name, rbd_features;

// clang-format off
inline constexpr config_key ceph_keys[] = {
    {"source", ceph_name, "", "The OSD pool, as in ceph.osd.pool_name; cannot be changed", {.per_member = true}},
    {"ceph.cluster_name", ceph_name, "ceph", "The cluster, whose settings are in /etc/ceph/NAME.conf; cannot be changed"},
    {"ceph.osd.data_pool_name", ceph_name, "", "An existing OSD pool for the data of new volumes, such as an erasure-coded one"},
    {"ceph.osd.force_reuse", forms::boolean, "false", "Whether the OSD pool may be in use by LXD or by another storage pool"},
    {"ceph.osd.pg_num", forms::range<1, 65536>, "32", "Placement groups of an OSD pool that Troupe creates; cannot be changed"},
    {"ceph.osd.pool_name", ceph_name, "",
     "The OSD pool, which is created if it is missing; cannot be changed. If unset, the name of the pool"},
    {"ceph.osd.pool_size", forms::range<1, 10>, "",
     "Replicas in an OSD pool that Troupe creates; cannot be changed. If unset, the cluster's default"},
    {"ceph.rbd.clone_copy", forms::boolean, "true", "Whether a copy is a clone; with false its data is copied"},
    {"ceph.rbd.du", forms::boolean, "true", "Whether Ceph is asked for the usage of disks"},
    {"ceph.rbd.features", rbd_features, "layering,exclusive-lock,object-map,fast-diff,deep-flatten",
     "Features of new RBD images"},
    {"ceph.user.name", ceph_name, "admin", "The Ceph user, without \"client.\""},
    {holder_key, pool_uuid_form, "", "This member's name in the pool's catalog (set by the server)", {.per_member = true}},
    {"volatile.pool.pristine", forms::text, "", "No effect: the catalog records whether Troupe has created the OSD pool",
     {.per_member = true}},
    pool_uuid_key,
};
// clang-format on
inline constexpr config_key ceph_volume_keys[] = {block_filesystem_key, block_mount_options_key};

std::unique_ptr<storage_driver> make_ceph_driver(pool_place place, config_map config);
/// Empty if Ceph's client is not installed, or the kernel has no RBD.
std::string ceph_version();
/// The release of a program of Ceph; empty if it is not installed.
std::string ceph_release_of(const std::string& program);

} // namespace troupe
