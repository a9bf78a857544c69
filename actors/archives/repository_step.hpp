#pragma once

#include "actors/operations/saga.hpp"
#include "backends/backup/repository.hpp"
#include "backends/instance/disk_changes.hpp"

namespace troupe {

/// The input of the step "repository.store".
struct repository_order {
  restic_repository repository;
  backup_identity of;
  backup_kind kind = backup_kind::container;
  std::string index, description = {}; // index.yaml, and backup.yaml of an instance
  std::string digests = {};            // the file that keeps the digests of its disk
  /// If a running VM has the disk: the bitmap that was started before the copy.
  std::optional<vm_disk> running = {};
  std::string bitmap = {};
};

/// What the names of a job's bitmaps start with.
std::string bitmap_prefix(const std::string& job);

/// Stores the copy of a volume in the repository. Adds the backup's ID and its figures to the operation. Blocks.
outcome<step_done> store_in_repository(const services& with, const step_act& act, const progress_sink& progress,
                                       const cancel_token& stop);

} // namespace troupe
