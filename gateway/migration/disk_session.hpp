#pragma once

#include "gateway/migration/wire.hpp"

#include <functional>

namespace troupe {

// The disk of a virtual machine on a stream. All calls block. The features of the transfer choose one of three forms:
// - Without `sparse_disk`: one part with all its bytes.
// - `sparse_disk`: one part with the blocks that hold data, each after eight bytes that give its offset.
// - `disk_changes`: the receiver first says how much of the disk it fills from a base of its own. For each window of
//   that range it sends the digests of its blocks, and gets a part with those that differ. An offset without data
//   stands for a block of zeros. The rest of the disk follows as with `sparse_disk`.

using disk_progress = std::function<void(uint64_t bytes)>; // now and then, with what it was since the last call

/// From a file that nobody writes to.
outcome<void> send_disk(message_channel& over, const unique_fd& disk, const rsync_features& features,
                        const disk_progress& moved);

class disk_receiver {
public:
  /// `disk` reads as zeros, and is as large as the sender's. `base` is optional, and may hold anything: what is copied
  /// from it is compared with the sender's disk afterwards.
  disk_receiver(unique_fd disk, unique_fd base) : disk_{std::move(disk)}, base_{std::move(base)} {}

  outcome<void> receive(message_channel& over, const rsync_features& features, const disk_progress& moved);
  /// After `receive` has failed: copies what it has not reached of the base, so that the disk is as good a base.
  outcome<void> copy_rest();

private:
  outcome<void> receive_changes(message_channel& over, const disk_progress& moved);
  outcome<void> receive_blocks(message_channel& over, bool has_offsets, const disk_progress& moved);
  outcome<std::string> copy_window();

  const unique_fd disk_, base_;
  uint64_t size_ = 0, seed_ = 0;
  uint64_t shared_ = 0, copied_ = 0; // bytes that come from the base, and those of them that are in the disk
};

} // namespace troupe
