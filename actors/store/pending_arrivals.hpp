#pragma once

#include "persist/store.hpp"

namespace troupe {

// The commit by which an instance or a volume arrives from another member lets that member delete its copy. If this
// member is removed from the cluster before it hears the outcome, it must not undo the arrival. So it stores the commit
// locally first, and applies it when it leaves.

/// If `change` is such a commit: the note to commit before it. `change` then needs the note, and erases it.
std::optional<batch> note_arrival(batch& change);
/// Erases a note of `note_arrival`, whose commit was refused.
batch drop_note(const batch& note);
/// The keys in table::meta of all notes.
std::vector<std::string> arrival_notes(const snapshot& records);
/// The writes of the commits whose outcome is unknown.
std::vector<write> undecided_arrivals(const snapshot& records);

} // namespace troupe
