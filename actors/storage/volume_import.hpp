#pragma once

#include "actors/storage/backup_volumes.hpp"
#include "actors/storage/volume_backup.hpp"

namespace troupe {

/// A backup that the gateway has spooled, and what its index says: it becomes a volume.
struct import_volume_backup {
  std::string pool, name; // of the new volume
  std::shared_ptr<const header> head;
  std::shared_ptr<const unique_fd> file;
  std::shared_ptr<const volume_index> index;
  /// Instead of a file: the volume lies in the pool already, without a record. As steps name volumes: its own, then its
  /// snapshots', in the order of the index.
  std::vector<std::string> found = {};
  restore_source source = {}; // also instead of a file
  bool in_place = false;      // it replaces the content of the existing volume
};
/// What the step "volume.unpack" has to do.
struct started_volume_import {
  std::shared_ptr<const unique_fd> file;
  backup_kind kind;
  bool is_optimized = false;
  std::vector<backup_volume> volumes;
  restore_source source = {};
};
/// Judged as the creation of that volume.
outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const import_volume_backup& request);

} // namespace troupe
