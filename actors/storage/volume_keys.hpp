#pragma once

#include "actors/config/value_forms.hpp"
#include "backends/storage/volume_directories.hpp"

namespace troupe {

// clang-format off
inline constexpr config_key volume_key_rows[] = {
    {"backups.exclude", forms::path_patterns, "", "Paths of a file system volume that backup jobs omit"},
    {"block.*", forms::text, "", "", {.refused = "only ceph, lvm and zfs pools put file systems on block devices"}},
    {"initial.gid", forms::owner_id, "0", "Group of the top directory of a new, empty file system volume"},
    {"initial.mode", forms::mode, initial_directory_mode, "Mode of the top directory of a new, empty file system volume"},
    {"initial.uid", forms::owner_id, "0", "Owner of the top directory of a new, empty file system volume"},
    {"security.protection.delete", forms::boolean, "false", "Whether to refuse the deletion of the volume"},
    {"security.shared", forms::boolean, "false", "Whether several running VMs may use the volume (block volumes only)"},
    {"security.shifted", forms::boolean, "false",
     "Whether to require idmapped mounts, so that instances with different ID maps can always share the volume"},
    {"security.unmapped", forms::boolean, "false", "Whether to mount the volume without mapping or shifting its IDs"},
    {"size", forms::size, "", "Size. If unset, a file system volume has no limit, and a block volume has 10GiB"},
    {"snapshots.expiry", forms::span, "", "How long after its creation a snapshot expires"},
    {"snapshots.pattern", forms::pattern, "snap%d", "Name of a snapshot that is created without one"},
    {"snapshots.schedule", forms::times, "", "Schedule of automatic snapshots"},
    {"user.*", forms::text, "", "Free-form user data"},
};
// clang-format on

/// The config keys of a custom volume.
inline constexpr key_table volume_keys{
    .owner = "volume", .keys = volume_key_rows, .key_form = &forms::anything, .empty_is_unset = false};

} // namespace troupe
