#pragma once

#include "backends/image/backup_layout.hpp"
#include "backends/image/helper_call.hpp"
#include "backends/instance/root_mount.hpp"
#include "backends/storage/storage_driver.hpp"

namespace troupe {

/// A stream on its way out, which ends with this object.
class outgoing_stream {
public:
  virtual ~outgoing_stream() = default;
  /// Waits for its end, and tells whether that was all.
  virtual outcome<void> finish() = 0;
};

/// Where a stream comes from.
struct stream_input {
  unique_fd file;                             // what the helper reads
  std::optional<helper_call::feed> feed = {}; // who fills it meanwhile
};

/// A btrfs stream holds the whole volume, and counts as its files. ZFS and RBD have one stream for a VM's files and
/// one for its disk.
enum class stream_part : uint8_t { files, disk };

/// Streams that belong together. They arrive part by part, and within a part oldest first: each holds what its volume
/// has besides the one before.
class stream_series {
public:
  virtual ~stream_series() = default;
  /// Fills a volume that is not there yet, which becomes visible with its last part. The content is hostile. `idmap`:
  /// how the sender stores the IDs of its files. Returns the backup.yaml that it held, if any.
  virtual outcome<std::optional<std::string>> receive(stream_input stream, stream_part part, const volume_id& into,
                                                      const std::string& idmap, const progress_sink& progress,
                                                      const cancel_token* stop) = 0;
};

struct stream_request {
  const root_mount& volume;
  const root_mount* base = nullptr; // the stream holds only what the volume has besides this one
  stream_part part = stream_part::files;
  std::string snapshot = {};      // its name; empty: the present state of an instance or volume
  bool compressed = false;        // the receiver accepts blocks as they are stored
  std::string base_snapshot = {}; // the name of `base`
};

struct series_request {
  backup_kind kind = backup_kind::container;
  uint64_t bytes_max = 0;             // of one volume
  config_map options = {};            // see volume_request
  std::optional<volume_id> base = {}; // the snapshot that the first stream builds on
  /// Asked when a stream breaks off. True: its volume gets its name as it is, if the driver can do that and the files
  /// pass the checks of a received volume. The stream fails nevertheless.
  std::function<bool(const error& why)> keeps_unfinished = {};
  std::string base_snapshot = {}; // the sender's name for `base`
  /// The sender's `id_of` for the snapshots that will arrive, by the names of their volumes here.
  config_map origins = {};
};

/// What drivers can do whose volumes travel in their backend's own form (`storage_traits::streams`). All calls block.
/// Only volumes that do not change can be sent: a snapshot or a copy (`use_copy`).
class volume_streams {
public:
  virtual ~volume_streams() = default;
  /// In the order in which they are sent.
  virtual std::vector<stream_part> parts_of(backup_kind kind) const = 0;
  /// `unsupported`: the volume has something that a stream cannot hold, or does not descend from `base`.
  virtual outcome<void> check(const root_mount& volume, const root_mount* base) = 0;
  /// How streams name the volume that they are of.
  virtual outcome<std::string> id_of(const root_mount& volume) = 0;
  /// Whether the volume is known to be unchangeable, so that it can be sent without a copy.
  virtual bool is_fixed(const root_mount&) { return false; }
  /// The sender's `id_of` for the snapshot of which this one is an exact copy (`series_request::origins`), so that the
  /// sender's streams can build on it. Empty: there is none.
  virtual std::string origin_of(const volume_id&) { return {}; }
  virtual outcome<std::unique_ptr<outgoing_stream>> send(const stream_request& what, int into) = 0;
  virtual std::unique_ptr<stream_series> receive(series_request what) = 0;
};

} // namespace troupe
