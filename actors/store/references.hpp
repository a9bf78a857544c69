#pragma once

#include "actors/resources/hooks.hpp"
#include "messages/error.hpp"

namespace troupe {

// What records name of other records: an instance its profiles, an alias its image, everything its project. Whoever
// names something finds it there at the moment of the commit, and nothing goes while somebody names it. The store's
// actor asks right before it commits, so that no other change comes between.

/// What a batch may do to references, by the tables that it writes. Those that name and those that take away must not
/// be committed together: they would not see each other.
struct reference_ties {
  bool names = false; // writes what may name others
  bool takes = false; // takes away what others may name
};
reference_ties ties_of(const batch& what);

/// Whether the batch leaves no reference into nothing, judged on what was committed before it. What an older release
/// has left may stay as it is, but nothing new comes to it. not_found, invalid: something that it names is not there;
/// in_use: somebody names what it takes away.
outcome<void> check_references(const snapshot& records, const batch& what);

/// Finds the records that hold a record of the table. `records` must outlive the result.
user_lookup users_by_references(const snapshot& records, table held);

} // namespace troupe
