#pragma once

#include "actors/records/trash_records.hpp"

namespace troupe {

// Which entries have to go. `entries` are sorted by age, oldest first.

inline constexpr size_t trash_entries_max = 1000; // of a project

/// By ID, with the reason: "expired", "quota" or "count". All members come to the same result.
config_map entries_over_limits(const snapshot& records, const std::vector<trash_record>& entries);

} // namespace troupe
