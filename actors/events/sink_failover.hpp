#pragma once

#include "actors/events/event_position.hpp"
#include "actors/records/members.hpp"

namespace troupe {

/// In a cluster, each member delivers its own events to a sink, and records in the cluster's database how far it has
/// come. The leader delivers the backlog of members that are offline or removed. One thread: the sink's actor.
class sink_failover {
public:
  explicit sink_failover(std::string sink) : sink_{std::move(sink)} {}

  /// Records for a new sink that each member is done with that many of its events.
  void add_first_progress(batch& into, const snapshot& records, event_counts done) const;
  /// The number in this member's log after which it begins a sink that another member has created.
  uint64_t first_own_seq(const store& db, const snapshot& records) const;

  /// This member's events up to that cursor are dealt with.
  void note_own(const event_cursor& done);
  /// The backlog is dealt with up to that delivery.
  void note_backlog(const delivery& done);
  /// The progress that the cluster's database lacks. It has no writes if there is none.
  batch unrecorded(const snapshot& records, bool is_leader) const;
  /// Whether the leader has delivered this event of this member.
  bool was_taken_over(const snapshot& records, schema::Event::Reader event) const;

  /// Chooses the members whose backlog is to be delivered. The cursor from which to read it; nullopt: there is none.
  std::optional<event_cursor> begin_backlog(const snapshot& records);
  void end_backlog() { members_.clear(); }
  bool has_backlog() const { return !members_.empty(); }
  bool is_in_backlog(member_id origin) const { return members_.contains(origin); }
  /// Whether one of the chosen members is online again.
  bool has_member_returned(const snapshot& records) const;

private:
  struct progress {
    uint64_t number = 0;
    int64_t taken_over = 0;
  };
  std::string key_of(member_id origin) const;
  std::map<member_id, progress> recorded(const snapshot& records) const;

  std::string sink_;
  std::map<member_id, progress> known_;
  std::set<member_id> members_;
};

/// Where the progress of a sink lies in table::counters.
inline std::string progress_of_sink(std::string_view sink) { return sink_progress_prefix + std::string{sink} + '/'; }

} // namespace troupe
