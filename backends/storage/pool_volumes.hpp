#pragma once

#include "backends/storage/pool_layout.hpp"

#include <string>

namespace troupe {

// What drivers do alike whose volumes are directories, or become some when they are mounted.

/// The `new_volume` of a staged directory. `publish` gets the directory when it is complete and on the disk.
new_volume_ptr staged_directory(staged_volume staged, volume_id id,
                                std::function<outcome<void>(staged_volume)> publish);

/// Whether the pool is mounted and writable.
pool_health check_directory_pool(const pool_layout& layout);

/// A given source must be an existing empty directory that is not the pool's own place.
outcome<void> check_empty_source(const std::string& source, const pool_place& place);
outcome<void> make_pool_directory(const std::string& directory);
/// Whether a pool of ours lies in the directory.
bool holds_pool(const std::string& directory);
/// Removes the empty directory; gone is fine.
outcome<void> remove_pool_directory(const std::string& directory);

/// rootfs/ or root.img in a new volume of a kind that has one; such a volume is 0700, since what is below it may hold
/// set-uid programs of a guest that the host's users must not reach.
outcome<void> make_root(const std::string& volume, const volume_id& id);
/// Whether the volume is a disk: of a virtual machine, a snapshot of one, or a custom one. A guest that owns the root
/// of its volume may have made a file of the disk's name there: what is not of these kinds never is one.
bool is_disk(const volume_id& id, const std::string& directory);
/// The volume, whose directory that is, as it is lent.
root_mount volume_at(const volume_id& id, std::string directory);
/// The same of one that always lies in its place; not_found.
outcome<root_mount> lend_directory(const pool_layout& layout, const volume_id& id);
/// Grows it. A snapshot stays as it is, whatever is wished.
outcome<void> grow_disk(const volume_id& id, const std::string& directory, uint64_t bytes);
/// Of a container no virtual machine can be made, nor of a file system a disk, nor the other way round.
outcome<void> check_clone(const volume_id& source, bool has_disk, const volume_id& target);
/// Only the volume of an image or a snapshot that exists can be sealed.
outcome<void> check_sealable(const pool_layout& layout, const volume_id& id);
/// Everything of the volume is on the disk afterwards, and nobody but root enters it; a custom volume's own directory
/// is its users' matter.
outcome<void> sync_volume(const std::string& volume, const volume_id& id);
/// A custom volume's limit is on the disk afterwards; an instance's is set anew whenever it starts.
outcome<void> sync_limit(int volume, const volume_id& id);
outcome<uint64_t> volume_usage(const pool_layout& layout, const volume_id& id);
/// Removes all it can, then reports the first thing that it could not. No trash is an empty trash.
outcome<void> empty_pool_trash(const pool_layout& layout);

/// Removes the pool's directories with the trash in them, `in_use` while a volume is left. Where something is that is
/// not ours, `make` never succeeded, and all of it stays.
outcome<void> unmake_pool(const pool_layout& layout);

} // namespace troupe
