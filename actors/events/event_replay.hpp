#pragma once

#include "actors/events/event_history.hpp"
#include "actors/events/event_position.hpp"

namespace troupe {

// What the disk has for a reader. All of it blocks and throws std::runtime_error when the file cannot be read.

/// One portion of the log.
struct replay_portion {
  std::vector<delivery> found; // events that match, and gaps; `at` has only its seq, and the counts of its position
  uint64_t next = 0;           // first number that was not looked at
  position_tracker position;
};
/// From number `next` on: at most `count_max` deliveries, some 1 MiB, and a bounded number of events looked at.
replay_portion replay(const snapshot& from, uint64_t next, const event_matcher& wanted, size_t count_max,
                      position_tracker position);

/// The objects a filter covers (of operations: those that run), from one view, each as an event whose metadata is the
/// object's JSON.
struct snapshot_rows {
  std::vector<message<schema::Event>> rows;
  size_t bytes = 0;
  uint64_t last_seq = 0; // what the view has seen
  event_counts counts;   // the same, by member
};
/// fault::too_large beyond `bytes_max`.
outcome<snapshot_rows> read_rows(const snapshot& from, const event_matcher& wanted, const row_renderer& render,
                                 size_t bytes_max);
inline error snapshot_too_large() { return {fault::too_large, "The snapshot is too large; ask for less by a filter"}; }

/// The whole search, for a query that names an entity.
std::vector<message<schema::Event>> entity_history(const snapshot& from, history_query query);

} // namespace troupe
