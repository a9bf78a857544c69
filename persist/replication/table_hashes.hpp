#pragma once

#include "persist/replication/replication.capnp.h"
#include "persist/store.hpp"

namespace troupe::replication {

using table_hashes = message<schema::TableHashes>;

/// Reads all replicated tables. `index`: the last entry that they have.
table_hashes hash_tables(const snapshot& records, uint64_t index);

/// The names of the tables that differ, separated by commas. Databases of different formats count as equal, because a
/// migration may have rewritten records.
std::string differing_tables(const table_hashes& one, const table_hashes& other);

} // namespace troupe::replication
