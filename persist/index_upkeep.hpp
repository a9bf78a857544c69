#pragma once

#include "persist/index.hpp"

namespace troupe {

/// Every index has this key.
inline constexpr std::string_view index_present_key = "#";

using record_reader = std::function<std::optional<std::string_view>(table where, std::string_view key)>;

/// The writes to the index that go with `change`. `before` reads the database without that change.
std::vector<write> index_writes(const index_definition& index, const write& change, const record_reader& before);

/// The writes that make the stored index agree with the records. Reads all indexed tables.
std::vector<write> index_corrections(const index_definition& index, const snapshot& records);

} // namespace troupe
