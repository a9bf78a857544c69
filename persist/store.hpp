#pragma once

#include "messages/error.hpp"
#include "messages/event.capnp.h"
#include "messages/message.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// Every table of both environments. cluster.mdb is what a cluster replicates: what users have asked for. local.mdb is
/// this member's own: what it has observed, does and listens on. One row per table in tables.cpp.
enum class table : uint8_t {
  // cluster.mdb
  instances,
  profiles,
  images,
  aliases,
  pools,
  custom_volumes,   // PROJECT/POOL/NAME
  volume_snapshots, // PROJECT/POOL/VOLUME/NAME
  volume_backups,   // the same
  networks,
  projects,
  config, // the server's, but for member_config
  counters,
  sinks,
  certificates,
  snapshots, // PROJECT/INSTANCE/NAME
  backups,   // the same
  identities,
  auth_groups,
  identity_provider_groups,
  proposers, // member's number -> how far the leader has come with its proposals
  members,   // location -> MemberSpec
  member_groups,
  member_parts, // LOCATION/TABLE/KEY: what one member is to have of a pool or a network that is not made yet
  reports,      // LOCATION/TABLE/KEY: copies of members' own records that the others show
  invitations,
  cluster_facts,        // single facts of the cluster
  leases,               // location -> Lease
  ovn,                  // see actors/records/ovn_records.hpp
  cloud,                // see actors/cloud/cloud_records.hpp
  resource_ids,         // see actors/records/versioned_ids.hpp
  trash,                // ID -> TrashEntry
  documents,            // PROJECT/NAME
  former_image_volumes, // only databases of older formats have records there: see migrations.cpp
  // local.mdb
  statuses,
  image_volumes, // unpacked images in this member's pools: POOL/image/FINGERPRINT
  raft,          // this member's copy of the cluster's log: see replication/log.hpp
  own_pools,     // in a cluster: as this member has them on its host, with its own values
  own_networks,  // the same
  own_images,    // in a cluster: the fingerprints whose files this member has
  member_config, // keys of the server's config that each member has its own value for
  operations,
  operation_entities, // entity \0 operation -> nothing: the history of an entity
  operation_requests, // principal, project and request id -> digest and operation: idempotent submit
  journal,
  history,
  events,
  sink_statuses,
  dead_letters,
  subscriptions,
  warnings,
  network_status, // PROJECT/NETWORK/WHAT/KEY: see actors/records/network_status.hpp
  index,          // derived from other tables: see index.hpp
  meta,           // single facts of this member
};

/// Resource kinds add their own tables (messages/resource_kinds.hpp), up to the range of `table`.
inline constexpr size_t tables_max = 256;

struct write {
  table where;
  std::string key;
  std::optional<std::string> value; // nullopt: delete; deleting what is absent is fine
};

/// Must hold for the batch to be applied: the record's bytes are exactly these (nullopt: absent).
struct condition {
  table where;
  std::string key;
  std::optional<std::string> value;
};

/// The batch gives a record another key, and it stays the same thing: rights on it go along. Whoever writes such a
/// batch says so; nobody guesses it from the writes.
struct renaming {
  table where;
  std::string from, to;
};

/// Keys are 1 to 511 bytes. `events`, `history`, `index` and the keys of `meta` that begin with "store/" are the
/// store's own: a batch that writes them is fault::invalid. It may replace an event that one of its conditions names.
///
/// One atomic change and the events that tell of it. Sequence number, epoch, member and (if 0) time of the events are
/// filled in by the store.
struct batch {
  std::vector<condition> conditions;
  std::vector<write> writes;
  std::vector<message<schema::Event>> events;
  std::vector<renaming> renames;
};

struct committed {
  uint64_t index = 0;                         // grows by one with every commit
  std::vector<message<schema::Event>> events; // as stored, with their numbers
};

/// A view of everything at one commit. Cheap (LMDB readers never wait); short-lived: one request, one snapshot; it must
/// die before the store, and the writer's thread must not hold one while it commits (a map that has to move waits for
/// all readers). Use from one thread. Values are valid until it dies and are not aligned: copy with
/// message::from_bytes. Throws std::runtime_error when the file cannot be read: "absent" would be a lie.
class snapshot {
public:
  std::optional<std::string_view> get(table where, std::string_view key) const;
  /// Calls `visit(key, value)` in key order for keys with this prefix, until it returns false.
  void scan(table where, std::string_view prefix,
            const std::function<bool(std::string_view, std::string_view)>& visit) const;
  /// The same, from the first key >= `from` on.
  void scan_from(table where, std::string_view from,
                 const std::function<bool(std::string_view, std::string_view)>& visit) const;

  /// Shows these, too, as if they had been committed.
  void add(std::span<const write> more);

  /// Number of the last event of this view; 0: none yet.
  uint64_t last_seq() const;

  /// How many this thread has open.
  static int open_count();

  snapshot(snapshot&&) noexcept;
  ~snapshot();

private:
  friend class store;
  struct data;
  explicit snapshot(std::unique_ptr<data> d);
  std::unique_ptr<data> data_;
};

struct format_history;   // migrations.hpp
struct index_definition; // index.hpp

struct store_options {
  size_t map_bytes = size_t{4} << 30;               // of each map at first: address space only; doubled when full
  const format_history* formats = nullptr;          // null: this daemon's own
  std::chrono::milliseconds checkpoint_after{1000}; // the first commit that is in the log only
  const index_definition* index = nullptr;          // it must outlive the store
};

/// The database of a daemon: two LMDB environments and the write-ahead log before them. `commit` and `trim_events` are
/// for the single writer (the store actor's thread); `read` for all.
class store {
public:
  /// Opens or creates DIR/database/{cluster,local}.mdb. Refuses a newer format (fault::newer_format) touching nothing;
  /// migrates an older one. Goes on where the log ends. `member` names the owner of a new event log; one that is there
  /// keeps its own, whatever the host is called by now, so that cursors stay good. fault::busy while another
  /// process has it open; fault::corrupt for files that are damaged or do not belong together, touching nothing.
  static outcome<std::unique_ptr<store>> open(const std::string& directory, const std::string& member,
                                              const store_options& options = {});
  ~store();

  snapshot read() const;

  /// Group commit: applies the batches in order, all with one synced write to the log; a batch whose condition does not
  /// hold is left out (fault::precondition) and does not disturb the others. A failed write or a full disk fails all of
  /// them and changes nothing. (Only if the disk then refuses the log's repair too, and the daemon ends before it takes
  /// it, may the next start find the failed change done.) LMDB follows in the background; on a full disk the log takes
  /// commits until it is full itself.
  std::vector<outcome<committed>> commit(std::span<const batch> batches);
  /// The same without a write of its own: readers see it at once, the disk has it after the next `commit` or `sync`.
  /// For changes that can be repeated from elsewhere after a crash.
  std::vector<outcome<committed>> commit_later(std::span<const batch> batches);
  outcome<void> sync();

  /// Brings LMDB up to date now instead of in a moment. Any thread that holds no snapshot.
  outcome<void> checkpoint();

  /// `told` hears of the first checkpoint in the background that fails, and of the first that succeeds again. Until
  /// then commits go on, but only as long as the log has room. Called by a thread of the store's; null ends it.
  void watch_disk(std::function<void(const outcome<void>&)> told);

  /// From now on events without an origin get this one, its name and its next number; an event of another origin is
  /// left out if the log has it already (origins.hpp). 0: none. For the single writer.
  void set_origin(uint32_t id, std::string name);

  /// Random, and as old as cluster.mdb. It is not replicated.
  uint64_t identity() const;
  uint32_t epoch() const;
  /// The name in the cursors of this event log.
  const std::string& member() const;
  uint64_t last_seq() const;
  /// First sequence number still kept; events before it were removed by retention.
  uint64_t first_seq() const;
  /// Removes events older than `before` (ns) or beyond `keep_max` entries, about `count_max` at most so that the writer
  /// is not kept from its work for long. True: there is more to remove.
  outcome<bool> trim_events(int64_t before, uint64_t keep_max, uint64_t count_max = UINT64_MAX);

private:
  struct data;
  explicit store(std::unique_ptr<data> d);
  std::vector<outcome<committed>> commit(std::span<const batch> batches, bool later);
  std::unique_ptr<data> data_;
};

/// Big-endian key of an event, so that key order is number order.
std::string event_key(uint64_t seq);

/// `history` has, for each event of a kind, the key history_prefix + event_key and no value: a prefix scan gives an
/// entity's events in order.
std::string history_prefix(std::string_view kind, std::string_view project, std::string_view entity);
/// The same for the events of the resource with this ID, and of its snapshots and other parts.
inline std::string history_prefix(std::string_view id) { return history_prefix("id", "#", id); }
/// The number at the end of a key of `events` or `history`.
uint64_t event_seq(std::string_view key);

} // namespace troupe
