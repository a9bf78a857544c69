#pragma once

// How a volume stores user and group IDs: as the guest sees them, or shifted to the host's IDs. A marker in the volume
// says which, so snapshots and copies carry it. See docs/internals/id-shifting.md. All functions but the two for JSON
// block. `directory` is the volume's own: that of an instance holds `rootfs`.

#include "backends/instance/id_maps.hpp"
#include "backends/instance/root_mount.hpp"

#include <functional>

namespace troupe {

/// The form of LXD's volatile.last_state.idmap. Empty maps are "[]".
std::string idmap_json(const id_maps& maps);
/// Accepts untrusted text; "" and "[]" are empty maps. fault::invalid unless the kernel would accept both maps and both
/// cover ID 0.
outcome<id_maps> parse_idmap_json(std::string_view json);

/// The map that the volume is shifted to, as JSON; "[]" if it is not shifted. fault::wrong_state while a shift is
/// incomplete.
outcome<std::string> read_disk_idmap(const std::string& directory, bool is_custom);
/// Records durably which map a received tree has; "" or "[]": none. Changes no owner. Discards any marker or journal
/// that arrived with the tree. Writes nothing if the volume already has exactly this marker.
outcome<void> write_disk_idmap(const std::string& directory, bool is_custom, std::string_view json);
/// `read_disk_idmap` for a mounted volume or snapshot. Whatever reads a volume's files calls this.
outcome<std::string> disk_idmap_of(const root_mount& volume, bool is_custom);
/// The same, parsed.
outcome<id_maps> disk_maps_of(const root_mount& volume, bool is_custom);

/// Whether the file system of the directory supports idmapped mounts.
outcome<bool> supports_idmapped_mounts(const std::string& directory);

struct shift_conditions {
  bool is_protected = false; // fail instead of changing any file (security.protection.shift)
  /// Called before the volume's map changes. It ends or refuses other uses of the volume.
  std::function<outcome<void>()> make_exclusive = {};
};

/// Finishes an interrupted shift, and makes the tree usable for an instance with the maps `wanted` (empty: privileged).
/// Returns whether the tree is now shifted on disk, and must therefore be mounted without an idmap. Calls for one
/// volume must not overlap.
outcome<bool> prepare_disk_ids(const std::string& directory, bool is_custom, const id_maps& wanted);
outcome<bool> prepare_disk_ids(const std::string& directory, bool is_custom, const id_maps& wanted,
                               const shift_conditions& conditions);

/// Shifts the tree to exactly this map, whatever the file system supports. No instance may use the volume.
outcome<void> shift_disk_ids(const std::string& directory, bool is_custom, std::string_view json);

} // namespace troupe
