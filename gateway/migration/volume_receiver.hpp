#pragma once

#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_owner.hpp"
#include "gateway/migration/resumable_transfer.hpp"
#include "gateway/migration/transfer.hpp"

namespace troupe {

/// A volume that is about to arrive.
struct incoming_volume {
  std::string snapshot; // empty: the instance or the custom volume itself
  volume_id id;
  std::string idmap;
};

/// Receives the volumes of one transfer, whether they are of an instance or of a custom volume. The calls block, and
/// come in the order in which they stand here.
class volume_receiver {
public:
  /// `step` has the arguments volume and name, and may have size, base, snapshots, live, disks, mirrored, moves, same
  /// and options.
  volume_receiver(transfer_link& from, const volume_work& at, saga_step step, const receive_context& context,
                  const principal& who);

  /// Reads and validates the sender's offer. The keys that say how IDs are stored are taken out of its snapshots.
  outcome<transfer_header> read_offer();
  /// `wanted`: the snapshots that are not here yet. `kept`: the volumes of those that are, by name. Returns the
  /// sender's index, or null if it has none.
  outcome<nlohmann::json> answer(const std::vector<std::string>& wanted, std::map<std::string, volume_id> kept,
                                 uint64_t instance = 0);
  /// Adds keys of the driver that the sender's index has for the volume.
  void add_options(const config_map& options) { step_ = with_options(std::move(step_), options); }
  /// Returns how many of the first offered snapshots will not be sent, if streams decide that; then all others are
  /// sent, wanted or not.
  outcome<std::optional<size_t>> find_common();
  /// The snapshots that are sent, oldest first, and then the volume itself.
  outcome<void> receive(const std::vector<std::pair<std::string, volume_id>>& snapshots);
  /// As offered, for a snapshot; for the volume itself if the name is empty.
  std::string idmap_of(const std::string& snapshot) { return idmaps_[snapshot]; }

private:
  outcome<void> check_offer() const;
  std::string newest_exact_copy() const;
  std::string obstacle_to_streams() const;
  outcome<void> choose_transport();
  outcome<void> receive_volumes(std::vector<incoming_volume> volumes);
  outcome<void> receive_streams(const std::vector<incoming_volume>& volumes);
  outcome<void> receive_plain(const incoming_volume& volume);
  outcome<void> fill_tree(new_volume& into, rsync_session session, bool in_rounds);
  outcome<void> fill_with_disk(new_volume& into, const rsync_session& session, bool runs);
  outcome<void> publish(new_volume& filled, const incoming_volume& volume);
  bool is_worth_keeping(const error& failure) const;
  void note_bytes(const incoming_volume& volume, uint64_t bytes);
  outcome<void> apply_size() const;

  transfer_link& from_;
  const volume_work& at_;
  saga_step step_;
  const receive_context& context_;
  const principal& who_;
  const volume_id volume_;
  const backup_kind kind_;
  const bool may_stream_, is_refresh_, is_live_, is_mirrored_;
  transfer_header offer_;
  config_map idmaps_;     // by snapshot
  config_map stream_ids_; // the same
  std::map<std::string, volume_id> kept_;
  std::string base_snapshot_; // of a refresh by btrfs streams or RBD diffs
  bool by_streams_ = false;
  std::string fallback_;          // why not, although the source's pool has streams
  std::optional<volume_id> base_; // what the next volume is a later state of
  std::unique_ptr<resumable_transfer> resumable_;
  uint64_t bytes_ = 0; // that have arrived
  bool compresses_ = false;
  bool resumes_ = false;     // an earlier attempt has left data
  bool is_salvaged_ = false; // the transfer is cut, and the unfinished volume is fit to be kept
};

} // namespace troupe
