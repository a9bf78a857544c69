#pragma once

#include "persist/store.hpp"

#include <map>

namespace troupe {

// In a cluster each member's event log has the events of all members. An event names its origin, the member on which it
// happened, and its number there. The store counts them in the commit that appends them, so that none is there twice,
// by whichever ways it comes.

/// Origin -> the number of its last event.
using event_counts = std::map<uint32_t, uint64_t>;

event_counts counted_events(const snapshot& records);
uint64_t counted_events(const snapshot& records, uint32_t origin);
/// Its place in table::meta.
std::string origin_key(uint32_t origin);

struct log_place {
  uint64_t seq = 0;
  bool is_whole = true; // false: the first of the events are not in this log
};
/// Where in this log the events begin that somebody lacks who `has` those: the sequence number before the first of
/// them. Reads the log from its end back to there.
log_place position_after(const snapshot& records, const event_counts& has);

struct log_position {
  event_counts counts;
  uint64_t since = 0; // the events up to this sequence number are older than the membership, and `counts` is for it
};
/// What a reader has who has read this log up to `seq`. Reads the log from its end back to there.
log_position position_at(const snapshot& records, uint64_t seq);

} // namespace troupe
