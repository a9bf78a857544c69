#pragma once

#include "actors/operations/operations.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/backup_index.hpp"
#include "actors/storage/backup_names.hpp"
#include "messages/backup.capnp.h"

namespace troupe {

// Backups of custom volumes: files beside those of instances' backups (backup_files.hpp), and records of their own.

using volume_backup = message<schema::VolumeBackupSpec>;
inline constexpr table volume_backups_table = table::volume_backups;
std::string volume_backup_key(const volume_place& of, std::string_view name);
/// Oldest first.
std::vector<volume_backup> backups_of(const snapshot& records, const volume_place& of);

/// Requests to the pools actor. -> operation_record
struct back_up_volume {
  std::string pool, name; // of the volume
  envelope<schema::VolumeBackupsPost> request;
};
struct change_volume_backup {
  enum class verb : uint8_t { rename, remove };
  verb what = verb::remove;
  std::string pool, name; // of the volume
  std::string backup, new_name;
  std::shared_ptr<const header> head;
};

outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const back_up_volume& request,
                                       const backup_starter& others = {});
outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const change_volume_backup& request);

/// What becomes of the backups when their volume goes, or gets another name, pool or project.
void forget_backups(saga& plan, const snapshot& records, const volume_place& of);
void move_backups(saga& plan, const snapshot& records, const volume_place& from, const volume_place& to);

} // namespace troupe
