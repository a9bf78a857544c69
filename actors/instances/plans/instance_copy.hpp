#pragma once

#include "actors/instances/plans/saved_state.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/root_volumes.hpp"

namespace troupe {

/// What is copied: an instance, or one of its snapshots.
struct original {
  std::string pool, volume; // as steps name them
  std::string base_image;   // volatile.base_image
  std::string disk_idmap;   // volatile.last_state.idmap
  schema::InstanceType type = schema::InstanceType::CONTAINER;
  bool stateful = false;                  // its volume has a machine's state
  std::vector<snapshot_record> snapshots; // that come along, oldest first
  std::optional<copied_machine> runs;     // while it is copied
  std::string description;
  std::vector<std::string> profiles;
  config_map config; // without the volatile keys, which identify the original
  device_map devices;
  volume_notes notes;
  int64_t taken_at = -1; // if it is a snapshot
  record_key instance;   // also of a snapshot
};

/// What `source` names: "c1" or "c1/snap0", in its own project or the caller's. What the caller may not see is not
/// there; what he may see but not read is forbidden.
outcome<original> find_original(const snapshot& records, const header& head, schema::InstanceSource::Reader source);

/// Adds the original's config keys and devices that the draft of its copy does not name. A root disk in the draft
/// replaces the original's, whatever its name.
void inherit_settings(instance_draft& copy, const original& from);

/// `plan_create` for an instance that is restored from a backup or recovered from its volume.
outcome<std::shared_ptr<saga>> plan_recreate(const services& with, const envelope<schema::CreateInstance>& request,
                                             uint64_t id);

/// A snapshot for an instance in that project and pool: the record, with a volume of its own and its root disk in the
/// pool, and the step that copies the volume.
struct snapshot_copy {
  snapshot_record record;
  saga_step step;
};
snapshot_copy copy_snapshot(const snapshot& records, const project_facts& in, const std::string& pool,
                            const snapshot_record& taken);

/// A refreshed instance: all but where its new volume comes from, which has to be made in `pool` before the commit.
struct refreshing {
  std::shared_ptr<saga> plan;
  std::string pool, volume, size; // as steps name them
  spec_record record = {};        // that the commit writes
};
/// The root disk grows to its size in `wanted`. `context`: of the event. forbidden, wrong_state: it runs.
outcome<refreshing> begin_refresh(const instance_facts& me, const std::shared_ptr<const header>& head,
                                  const device_map& wanted, config_map context = {});

/// An instance that is there becomes like the original again: its volume, and its snapshots. Its config stays.
outcome<std::shared_ptr<saga>> plan_refresh(const instance_facts& me, const envelope<schema::CreateInstance>& request);

/// `devices`, with the root disk in that pool that is among the `effective` ones, where profiles are applied.
device_map with_root_in(const device_map& effective, device_map devices, const std::string& pool);

} // namespace troupe
