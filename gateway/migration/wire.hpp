#pragma once

#include "actors/instances/plans/instance_receive.hpp"
#include "gateway/migration/message_channel.hpp"

#include <optional>

namespace troupe {

/// What rsync may be asked to do; what both sides can is done.
struct rsync_features {
  bool xattrs = true, remove = true, compress = false, links_and_acls = true, sparse_disk = true, disk_changes = true;
  bool manifest_acls = true, manifest_ntacl = true;
  std::vector<std::string> options() const;
};

/// What a sender offers, or what a receiver takes of it.
struct transfer_header {
  bool by_rsync = true;           // can be
  std::string streams = {};       // whose (storage_traits::streams): offered before rsync, or taken
  bool by_disk = false;           // of a virtual machine: rsync for what is beside its disk, then the disk
  bool has_other_streams = false; // then the offer does not say whether a disk follows
  uint64_t disk_size = 0;
  std::string machine = {}; // one that runs on the way, as `machine_states` describes it
  rsync_features features;
  bool features_named = false; // else what servers of old do is meant
  std::vector<std::string> snapshot_names;
  std::vector<offered_snapshot> snapshots;
  bool refresh = false;
  bool confirmed = false;   // the sender confirms what it has sent: see migration.proto
  bool moves = false;       // in the answer: the client will delete the instance at the source
  uint64_t instance = 0;    // in the answer: the ID of the one that is created or refreshed; 0: unknown
  std::string idmap = "[]"; // how the IDs of a container's files are stored, as in volatile.last_state.idmap
  bool compressed_streams = false;
  unsigned index_version = 0;
  bool rounds = false, mirrors = false; // see migration.proto, as for the members below
  std::vector<std::string> volumes = {};
  bool awaits_stop = false, shares_disk = false;
  std::string fallback = {}, source = {}, base_snapshot = {};
  std::vector<std::string> stream_ids = {};
  bool resumes = false;
  std::optional<bool> compresses = {}; // nullopt: the server cannot
};

constexpr unsigned index_version_max = 1;

std::string encode(const transfer_header& header);
/// fault::invalid; nothing of it is judged yet.
outcome<transfer_header> decode_header(std::string_view bytes);
/// What both can.
rsync_features common(const transfer_header& theirs);

/// The last word on the control stream; no error: all is well.
std::string encode_verdict(const std::optional<error>& why, const std::vector<std::string>& disks = {});
std::vector<std::string> disks_in_verdict(std::string_view bytes);
/// Their verdict as ours: what they complain of, told as from them.
outcome<void> decode_verdict(std::string_view bytes);

} // namespace troupe
