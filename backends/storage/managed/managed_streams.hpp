#pragma once

#include "backends/storage/managed/managed_pool.hpp"
#include "backends/storage/managed/storage_worker.hpp"
#include "backends/storage/volume_streams.hpp"

namespace troupe {

// What the stores have in common whose parts travel as streams.

inline constexpr std::chrono::minutes stream_end_time{30}; // from a stream's last byte to the worker's answer

inline const std::string& handle_in(const root_mount& volume, stream_part part) {
  return part == stream_part::disk ? volume.disk_part : volume.files_part;
}

/// Returns when `descriptor` is ready, or `timed_out`, or `cancelled`.
outcome<void> await_ready(int descriptor, short event, const cancel_token* stop, std::chrono::milliseconds patience);
/// Passes the stream to a worker that has its `file`, and returns when the worker's answer can be read.
outcome<void> feed_worker(const storage_worker& worker, stream_input stream, const cancel_token* stop);

class managed_streams : public volume_streams {
public:
  std::vector<stream_part> parts_of(backup_kind kind) const override;
};

/// All streams of a part are applied to one head, with a snapshot after each. The heads belong to a hidden volume until
/// the last stream has arrived.
class managed_series : public stream_series {
public:
  managed_series(managed_pool_ptr pool, series_request what) : pool_{std::move(pool)}, what_{std::move(what)} {}

  outcome<std::optional<std::string>> receive(stream_input stream, stream_part part, const volume_id& into,
                                              const std::string& idmap, const progress_sink&,
                                              const cancel_token* stop) final;

protected:
  struct part_target {
    std::string head, snapshot; // handles. The head does not exist before its first stream
    bool is_last = false;       // nobody needs the snapshot
  };
  /// Of files that have arrived as a block device.
  struct block_facts {
    std::string file_system;
    uint64_t size = 0;
  };
  virtual outcome<block_facts> receive_part(stream_input stream, const part_target& target,
                                            const cancel_token* stop) = 0;

  const managed_pool_ptr pool_;
  const series_request what_;
  held_volume base_; // of `what_`, if it has one

private:
  outcome<void> begin();
  outcome<void> record(const held_volume& volume, const block_facts& facts);
  outcome<std::optional<std::string>> publish_snapshot(const held_volume& snapshot, const volume_id& into,
                                                       const std::string& idmap);
  outcome<std::optional<std::string>> publish_head(const volume_id& into, const std::string& idmap);

  held_volume head_;
  std::map<std::string, held_volume> snapshots_; // hidden, by the name of their volume
};

} // namespace troupe
