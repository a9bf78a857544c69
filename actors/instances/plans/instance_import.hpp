#pragma once

#include "actors/instances/plans/instance_plans.hpp"
#include "actors/storage/backup_index.hpp"
#include "actors/storage/backup_volumes.hpp"

namespace troupe {

/// An instance that lies in a pool already, without a record: what is known of it beside what a backup says.
struct found_instance {
  struct taken {
    std::string volume; // as steps name it
    bool scheduled = false;
    config_map own; // volatile.* that it had
  };
  std::vector<taken> snapshots; // in the order of the index
  std::string volume;
  config_map own; // volatile.* that it had
  uint64_t id = 0;
  id_range ids = {}; // that it had on the host
};

/// A backup that the gateway has spooled, and what its index says. To the instances actor. -> operation_record
struct import_backup {
  std::shared_ptr<const header> head;
  std::shared_ptr<const unique_fd> file;
  std::shared_ptr<const backup_index> index;
  std::string name, pool;                                // instead of those of the backup; empty: as it says
  device_map devices;                                    // over those of the backup
  std::shared_ptr<const found_instance> found = nullptr; // instead of a file
  restore_source source = {};                            // the same
  id_range ids = {};                                     // that it had on the host; kept if they are free
};

/// To the instance: replaces its settings by the body, and its root disk by that of the backup.
struct restore_from_backup : envelope<schema::UpdateInstance> {
  import_backup backup;
};
outcome<std::shared_ptr<saga>> plan_restore_from_backup(const instance_facts& me, const restore_from_backup& request);

/// The record with the volatile keys and host IDs of the instance that it continues, as far as no other has them.
spec_record with_identity(const services& with, const snapshot& records, const spec_record& record,
                          const config_map& keys, id_range ids);

/// What the step "backup.unpack" has to do.
struct started_import {
  import_backup what;
  std::vector<backup_volume> volumes;
};

/// Judged as the creation of that instance. The input of a found one is its record, for the step "instance.find".
outcome<std::shared_ptr<saga>> plan_import(const services& with, const import_backup& request, uint64_t id);

} // namespace troupe
