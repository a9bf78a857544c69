#pragma once

#include "actors/records/project_shares.hpp"
#include "persist/index.hpp"

namespace troupe {

/// Whether the records of the table count for their project.
bool is_counted(table where);
/// What a record contributes to `count_records`.
std::vector<index_entry> count_entries(table where, std::string_view key, std::string_view bytes);
/// The number and size of the project's records.
record_usage count_records(const snapshot& records, std::string_view project);

} // namespace troupe
