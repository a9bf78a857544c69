#pragma once

#include "persist/index.hpp"

namespace troupe {

/// The daemon's index: mentions, the sums and record counts of projects, and ID ranges.
const index_definition& record_index();

/// `store::open` with that index.
outcome<std::unique_ptr<store>> open_database(const std::string& directory, const std::string& member,
                                              store_options options = {});

} // namespace troupe
