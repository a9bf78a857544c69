#pragma once

#include "persist/store_state.hpp"

namespace troupe {

/// store::open, into an empty state.
outcome<void> open_state(store_state& state, const std::string& directory, const std::string& member,
                         const store_options& options);

/// Starts the upkeep of the index. It is compared with all records, unless the last checkpoint has left it complete.
/// Writes nothing to the disk. May throw.
void open_index(store_state& state, const index_definition& index, const snapshot& records);

} // namespace troupe
