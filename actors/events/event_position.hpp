#pragma once

#include "actors/events/subscription.hpp"
#include "persist/origins.hpp"

namespace troupe {

// Each member's log has the events of all members, in an order of its own. A position counts the events of each member
// that a reader has, so it means the same in every log of the cluster.

/// The `position` of a cursor. As text: "CLUSTER.ISSUER,MEMBER.COUNT,…".
struct cluster_position {
  std::string cluster; // see cluster_id_key; empty: any cluster
  uint32_t issuer = 0; // the member whose log the cursor's number refers to; 0: none
  event_counts counts = {};
};
std::string to_string(const cluster_position& position);
std::optional<cluster_position> parse_cluster_position(std::string_view text);
/// Of this member, without counts. `cluster` is empty on a standalone server.
cluster_position own_cluster_position(const snapshot& records);

/// A reader's position while it moves through this log.
class position_tracker {
public:
  /// Tracks nothing, and costs nothing.
  position_tracker() = default;
  explicit position_tracker(event_counts has) : counts_{std::move(has)}, is_tracking_{true} {}

  /// Moves past an event. False: the reader already has it from another member.
  bool pass(uint64_t seq, uint32_t origin, uint64_t number);
  /// Moves past all events up to `seq`. Reads the log from its end back to there.
  void skip_to(const snapshot& records, uint64_t seq);
  /// The same for a tracker that is at `from`. Reads the log in the shorter direction.
  void advance(const snapshot& records, uint64_t from, uint64_t to);
  /// The counts as text, for a tracker that is at `seq`. Empty: there is no position at that place.
  std::string counts_text(uint64_t seq) const;

private:
  event_counts counts_;
  uint64_t since_ = 0;
  bool is_tracking_ = false;
};

/// Where a reader begins in this log.
struct reader_start {
  uint64_t next = 1;
  bool lost = false; // this log lacks an unknown number of events after the cursor
  position_tracker position = {};
};
/// fault::invalid: the cursor is ahead of the log. In a cluster, it reads the log back to the start if the request is
/// `portable` or its cursor has a position.
outcome<reader_start> find_start(const store& db, const open_subscription& request);
/// The same for a cursor whose position may be older than its number, as that of a durable subscription.
outcome<reader_start> find_start_by_number(const store& db, const event_cursor& from, bool portable);

/// The position for the number of such a cursor. `position_seq`: the number that its own position is for, if known.
std::string current_position(const store& db, const event_cursor& at, std::optional<uint64_t> position_seq);

/// The cursor's `position` for the counts of a tracker.
std::string position_text(const cluster_position& own, const std::string& counts);

} // namespace troupe
