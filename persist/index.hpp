#pragma once

#include "persist/store.hpp"

namespace troupe {

// The index is a table of local.mdb that the store derives from other tables. Each record contributes amounts to keys,
// and the table holds the sum of each key, unless that is 0. The store updates it with every write, wherever the write
// comes from, and in `snapshot::add`. It is neither logged nor replicated.

struct index_entry {
  std::string key;     // 1 to 511 bytes, and begins with a letter
  uint64_t amount = 1; // sums wrap around
};

struct index_definition {
  std::string version; // an index of another version is derived again when the database opens
  std::vector<table> tables;
  /// Depends only on its arguments, and accepts any bytes.
  std::vector<index_entry> (*entries)(table where, std::string_view key, std::string_view value);
};

// Both throw std::logic_error if the database was opened without an index.

uint64_t index_sum(const snapshot& records, std::string_view key);
/// Visits the keys with this prefix in order, until `visit` returns false. It gets the rest of each key.
void scan_index(const snapshot& records, std::string_view prefix,
                const std::function<bool(std::string_view rest, uint64_t sum)>& visit);

} // namespace troupe
