#pragma once

#include "actors/records/records.hpp"
#include "persist/index.hpp"

namespace troupe {

/// Counts the instance among those with the same range of host IDs.
index_entry id_range_entry(schema::InstanceSpec::Reader spec);

using id_range_list = std::vector<std::pair<uint32_t, uint32_t>>; // first ID and size

/// The distinct ranges of all instances, in order. `except`: the key of one that does not count.
id_range_list id_ranges_in_use(const snapshot& records, std::string_view except = {});

} // namespace troupe
