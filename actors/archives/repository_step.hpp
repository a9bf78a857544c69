#pragma once

#include "actors/operations/saga.hpp"
#include "backends/backup/repository.hpp"
#include "backends/instance/disk_changes.hpp"

namespace troupe {

/// What one step "repository.store" does.
struct repository_order {
  restic_repository repository;
  backup_identity of;
  backup_kind kind = backup_kind::container;
  std::string index, description = {}; // index.yaml, and backup.yaml of an instance
  std::string digests = {};            // the file that keeps the digests of its disk
  /// If a running VM has the disk: the bitmap that was started before the copy.
  std::optional<vm_disk> running = {};
  std::string bitmap = {};
  std::vector<std::string> excluded = {};
  bool is_primary = true;                                               // its figures become the operation's metadata
  std::shared_ptr<config_map> figures = std::make_shared<config_map>(); // set by the step when the backup is stored
};

/// The input of a saga "backup.store". The job reads its results when the saga has ended.
struct repository_orders {
  std::map<std::string, repository_order> by_volume; // POOL/VOLUME
  std::shared_ptr<outcome<void>> hooks = std::make_shared<outcome<void>>();
};

std::string index_line(const char* key, const std::string& value);

/// What the names of a job's bitmaps start with.
std::string bitmap_prefix(const std::string& job);

/// Stores the copy of a volume in the repository. Adds the backup's ID and its figures to the operation. Blocks.
outcome<step_done> store_in_repository(const services& with, const step_act& act, const progress_sink& progress,
                                       const cancel_token& stop);

} // namespace troupe
