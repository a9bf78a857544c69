#pragma once

#include "gateway/migration/message_channel.hpp"

namespace troupe {

/// One run of rsync, confined to a tree (backends/transfer), joined with a channel until both ends have said all.
struct rsync_session {
  enum class way : uint8_t { send, receive };
  std::string program; // troupe-rsync
  std::vector<std::string> options;
  std::function<void(uint64_t bytes)> moved; // now and then, with what it was since the last call
  /// Decides whether files that vanished while they were read fail the run. Empty: they do.
  std::function<outcome<void>()> on_vanished = {};
  bool is_preliminary = false; // another run follows, so files that could not be sent are no error
  /// Of a receiver: the file that a broken run was receiving stays in a directory of this name, for `salvage`. No
  /// directory of the tree may have the name.
  std::string partial_dir = {};
  bool manifest_acls = false, manifest_ntacl = false; // see rsync_features

  /// Blocks. `tree`: a directory, or a mount without a place; it is sent, or becomes what is sent. backend_failed.
  outcome<void> run(way which, unique_fd tree, message_channel& over) const;
  /// Sends the manifest of a tree that `run` has sent (backends/transfer/helper/manifest.hpp).
  outcome<void> send_manifest(unique_fd tree, bool changing, message_channel& over) const;
  /// Completes a tree that `run` has received. backend_failed: it differs from the sender's.
  outcome<void> apply_manifest(unique_fd tree, message_channel& over) const;
  /// After a broken run with `partial_dir`: makes the unfinished file a base for the next run.
  outcome<void> salvage(unique_fd tree) const;
  /// Whether the tree has extended attributes that only a manifest carries.
  outcome<bool> needs_manifest(unique_fd tree) const;
  outcome<bool> has_ntacl(unique_fd tree) const;
};

} // namespace troupe
