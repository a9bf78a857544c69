#pragma once

#include "backends/backup/disk_digests.hpp"
#include "backends/backup/repository.hpp"
#include "backends/image/backup_layout.hpp"
#include "backends/instance/root_mount.hpp"
#include "backends/storage/storage_driver.hpp"

namespace troupe {

// A snapshot has the layout of LXD's backups, except that a disk is the directory backup/disk and the file
// backup/disk.size.

outcome<restic_mount> text_mount(const std::string& name, std::string_view content);

/// What restic has to see of a volume, which must not change meanwhile. `digests`: of its disk, if it has one.
/// `excluded`: patterns of the guest's absolute paths.
outcome<backup_content> content_of_volume(backup_kind kind, const root_mount& volume, const disk_digests& digests,
                                          const std::vector<std::string>& excluded, const cancel_token& stop);

/// Fills an empty volume from the backup with that ID. Refuses anything beside the guest's files that an instance's
/// volume does not have.
outcome<void> restore_volume(const restic_repository& repository, const std::string& id, backup_kind kind,
                             uint64_t disk_bytes, new_volume& into, const cancel_token& stop);

} // namespace troupe
