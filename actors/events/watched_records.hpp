#pragma once

#include "actors/records/records.hpp"

#include <set>

namespace troupe {

// The records that snapshots and watches show: resources, warnings, entries of the trash, and running operations.

/// From the store to the EVENTS actor. An empty key stands for its whole table.
struct watched_changed {
  std::set<record_key> which;
};

/// Adds the records that may look different after that write.
void note_watched(std::set<record_key>& into, const write& one);
/// Each table, with an empty key.
std::set<record_key> all_watched();
/// Replaces each empty key by the keys that its table has.
std::set<record_key> with_tables_listed(const snapshot& records, std::set<record_key> which);

} // namespace troupe
