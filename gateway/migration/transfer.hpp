#pragma once

#include "actors/config/server_keys.hpp"
#include "actors/instances/move_guard.hpp"
#include "actors/records/root_volumes.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "backends/image/backup_layout.hpp"
#include "backends/instance/machine_states.hpp"
#include "gateway/migration/rsync_session.hpp"
#include "gateway/migration/transfer_link.hpp"
#include "gateway/migration/wire.hpp"

namespace troupe {

class partial_store;

/// How long either side waits for the other's words around the data.
inline constexpr std::chrono::seconds header_time{60};

/// One part of a transfer as its operation tells of it: "c1: 25.3MB (12.1MB/s)".
using transfer_progress = std::function<void(const std::string& part, uint64_t bytes)>;

/// Called with the target's answer to the offer, which says how the data travels.
using terms_sink = std::function<void(const transfer_header& answer)>;

inline bool wants_compression(const snapshot& records) {
  return server_text(records, "migration.compression_algorithm") == "zstd";
}

/// Of the instance's volume, and of its snapshots' volumes by their names.
struct transfer_notes {
  volume_notes own;
  std::map<std::string, volume_notes> snapshots;
};

inline backup_kind kind_of_volume(const volume_id& id, bool is_vm) {
  if (id.kind == "custom" || id.kind == "disks") return id.kind == "disks" ? backup_kind::disk : backup_kind::volume;
  return is_vm || id.kind == "virtual-machines" ? backup_kind::machine : backup_kind::container;
}
/// In the config of an offered snapshot: how the IDs of its files are stored.
inline std::string idmap_key(backup_kind kind) {
  return layout_of(kind).is_instance ? "volatile.last_state.idmap" : "volatile.idmap.last";
}

/// What a source sends, all of it found before the first byte.
struct outgoing {
  driver_ptr driver;
  std::string pool;
  std::string project, name; // of the instance or custom volume
  std::string id;            // of the same; empty: it has none
  schema::InstanceType type = schema::InstanceType::CONTAINER;
  instance_driver* runner = nullptr; // of a virtual machine that runs on the way; null: it does not
  volume_id volume;
  std::vector<std::pair<offered_snapshot, volume_id>> snapshots; // oldest first
  transfer_notes notes;
  std::optional<volume_record> custom; // instead of an instance, with the records of `snapshots`
  std::vector<volume_snapshot> custom_snapshots;
  instance_parts parts;            // what the instance had when the client asked for the transfer
  bool runs = false;               // the guest may write to `volume` meanwhile
  bool allow_inconsistent = false; // then files may vanish while they are read
  bool may_pause = false;          // a running instance, if the target reports a move
  bool departs = false;            // to another member: the records say where it goes on
  bool stops_late = false;         // a running container, before the last of its rounds
  bool is_attached = false;        // a custom volume that is sent with its running VM
  device_map devices = {};         // of a VM that runs on the way
  bool is_from_view = false;       // `volume` is a temporary copy, which does not change
  bool wants_compression = false;
  uint64_t bandwidth = 0; // of such a VM, in bytes a second; 0: no limit
  /// The custom volume of one of those devices.
  std::function<outcome<outgoing>(const std::string& device)> volume_of = {};
  std::shared_ptr<const volume_id> view_copy = {}; // keeps that temporary copy
  bool is_machine() const { return type == schema::InstanceType::VIRTUAL_MACHINE; }
  backup_kind kind() const { return kind_of_volume(volume, is_machine()); }
  bool live() const { return runner != nullptr; }
};

/// What the target of a live migration has asked for.
struct handover_terms {
  bool awaits_stop = false;                             // see migration.proto
  std::vector<std::pair<driver_ptr, volume_id>> shared; // the volumes whose disks it takes over
};

/// What a sender reports while it works.
struct send_report {
  transfer_progress progress;
  terms_sink agreed;
  /// The client will delete the instance afterwards, or brings an earlier copy up to date.
  std::function<outcome<void>(bool is_refresh, uint64_t target)> moves;
  std::function<void()> all_read;        // the volumes are not read any more
  std::function<void()> attributes_lost; // the other server cannot receive the trusted.* attributes that the files have
  std::function<void(const std::string& idmap)> idmap_lost; // nor the ID map of a shifted custom volume
  std::function<outcome<void>()> stop;                      // see `outgoing::stops_late`
  std::function<void(const memory_progress&)> memory;
  std::function<void()> paused; // a running VM, for good
  handover_terms& terms;
};

/// Both block until the transfer is over, as far as the data goes. `rsync`: the helper's path. `on`: what a running
/// machine's streams are joined on; that stands still when it has been taken, and goes on if it was not.
outcome<void> send_instance(transfer_link& to, const outgoing& what, const std::string& rsync, loop& on,
                            const send_report& report);

/// What a target works with.
struct receive_context {
  std::string rsync; // the helper's path
  transfer_progress progress;
  terms_sink agreed;
  partial_store& partials;
  std::function<void()> kept; // the transfer was cut, and its data is kept
};

/// What a target has received.
struct received {
  std::vector<snapshot_record> snapshots;
  std::vector<offered_snapshot> offers;
  volume_notes notes;
  std::string machine; // that is still on its way, as it was described
  std::string idmap;
  std::vector<write> original; // for the commit: see refresh_guard.hpp
};
/// Receives the volumes of that step (actors/instances/plans/instance_receive.hpp). The sender is not told of the
/// success yet.
outcome<received> receive_instance(transfer_link& from, store& db, storage_driver& driver, const step_act& act,
                                   const receive_context& context);
/// The same for a custom volume. Returns what its snapshots add to the commit.
outcome<batch> receive_custom_volume(transfer_link& from, store& db, storage_driver& driver, const step_act& act,
                                     const receive_context& context);
/// Destroys what that step has received.
outcome<void> undo_receiving(const store& db, storage_driver& driver, const step_undo& undo);

} // namespace troupe
