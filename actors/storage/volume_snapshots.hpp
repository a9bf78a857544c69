#pragma once

#include "actors/operations/operations.hpp"
#include "actors/records/volume_records.hpp"
#include "messages/volume_snapshot.capnp.h"

namespace troupe {

// Snapshots of custom volumes. A snapshot's volume has a name of its own in the pool, as those of instances.

using volume_snapshot = message<schema::VolumeSnapshotSpec>;
inline constexpr table volume_snapshots_table = table::volume_snapshots;

std::string volume_snapshot_key(const volume_place& of, std::string_view name);
/// Oldest first.
std::vector<volume_snapshot> snapshots_of(const snapshot& records, const volume_place& of);
outcome<volume_snapshot> find_volume_snapshot(const snapshot& records, const volume_place& of, std::string_view name);
/// Its volume, as steps name volumes.
std::string volume_of(const volume_snapshot& taken);

/// Requests to the pools actor. -> operation_record
struct snapshot_volume {
  std::string pool, name; // of the volume
  envelope<schema::VolumeSnapshotsPost> request;
};
struct change_volume_snapshot {
  enum class verb : uint8_t { rename, remove, update };
  verb what = verb::update;
  std::string pool, name; // of the volume
  std::string snapshot, new_name, etag;
  std::shared_ptr<const header> head;
  std::optional<std::string> description = {}; // absent: as it is
  std::optional<int64_t> expires_at = {};
};
outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const snapshot_volume& request);
outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const change_volume_snapshot& request);

/// A disk that a running machine writes can only be copied where the copy is of one moment: within a pool that has
/// snapshots. wrong_state: it cannot.
outcome<void> check_of_one_moment(const snapshot& records, const volume_place& of, std::string_view content,
                                  const std::string& to_pool);

/// The volume as it was: what it holds, not its config. fault::in_use while an instance that has it runs.
outcome<std::shared_ptr<saga>> plan_volume_restore(const snapshot& records, const volume_place& where,
                                                   const volume_record& record, std::string_view snapshot_name,
                                                   const std::shared_ptr<const header>& head);

struct new_volume_snapshot {
  std::string name, description; // empty name: by the volume's snapshots.pattern
  int64_t created_at = 0;
  int64_t expires_at = -1; // -1: by its snapshots.expiry
};
/// The steps, writes and events of one snapshot's creation, deletion or restore, for a plan that may do more. The
/// creation returns the snapshot's name.
outcome<std::string> add_volume_snapshot(saga& plan, const snapshot& records, const volume_record& record,
                                         const new_volume_snapshot& wanted);
void add_snapshot_removal(saga& plan, const snapshot& records, const volume_place& of, const volume_snapshot& taken);
void add_volume_restore(saga& plan, const snapshot& records, const volume_record& record, const volume_snapshot& taken);

/// What becomes of a volume's snapshots when it is copied, when it gets another name, pool or project, and when it
/// goes. A copy onto an existing volume keeps the snapshots that both have, and deletes its others. forbidden: the
/// project allows none.
outcome<void> copy_snapshots(saga& plan, const snapshot& records, const volume_place& from, const volume_place& to);
void move_snapshots(saga& plan, const snapshot& records, const volume_place& from, const volume_place& to);
void remove_snapshots(saga& plan, const snapshot& records, const volume_place& of);

} // namespace troupe
