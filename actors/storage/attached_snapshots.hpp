#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/instance_records.hpp"

namespace troupe {

// Snapshots of custom volumes that are taken together with a snapshot of their instance. The instance's snapshot lists
// the devices, and the volumes' snapshots have its creation time. Both survive every rename and move.

/// Whether a request's disk volumes mode is "all-exclusive". fault::invalid: it is neither that, "root" nor empty.
outcome<bool> includes_volumes(std::string_view mode);

/// An instance with one of its snapshots, which may be about to be taken.
struct instance_and_snapshot {
  std::string project, instance;
  snapshot_record taken;
};

/// Adds a snapshot of each custom volume that only this instance uses, except ISO images. Returns their devices.
outcome<std::vector<std::string>> snapshot_attached(saga& plan, const snapshot& records,
                                                    const instance_and_snapshot& of);
/// Adds the restore of those volumes. Fails if a snapshot is missing, or if another instance uses one of the volumes.
outcome<void> restore_attached(saga& plan, const snapshot& records, const instance_and_snapshot& given);
/// Adds the deletion of those snapshots, as far as they still exist.
outcome<void> remove_attached(saga& plan, const snapshot& records, const instance_and_snapshot& of);

} // namespace troupe
