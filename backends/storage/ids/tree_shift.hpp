#pragma once

#include "backends/storage/ids/id_translation.hpp"
#include "backends/storage/ids/shift_journal.hpp"
#include "messages/unique_fd.hpp"

#include <optional>

namespace troupe {

/// A tree whose IDs are shifted. No link in it is followed and no mount is entered. Nothing else may write to it
/// from the scan until the shift is complete.
struct shifted_tree {
  unique_fd top;       // an open directory, which is part of the tree
  std::string skipped; // a name in `top` that is not: the journal
};

/// Reads the tree and changes nothing. nullopt: no file needs a change.
outcome<std::optional<shift_journal>> plan_shift(const shifted_tree& tree, const id_translation& ids);

/// Applies one phase to owners and ACLs. The journal's last phase also restores its saved files. May be repeated after
/// an interruption, until the next phase has begun. Syncs nothing.
outcome<void> run_shift_phase(const shifted_tree& tree, const shift_journal& journal, size_t phase);

} // namespace troupe
