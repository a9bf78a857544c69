#pragma once

#include "actors/records/versioned_ids.hpp"

#include <set>

namespace troupe {

// Replacing the data of an instance or custom volume deletes that data. With security.protection.delete it is therefore
// refreshed only from its original.

/// In table::counters: the ID of the instance or volume from which `copy` was last copied or refreshed. The store
/// renames and deletes this record with its resource.
inline std::string original_key(const record_key& copy) { return "original/" + id_key(copy); }
/// An empty ID says that the data has no known original.
write record_original(const record_key& copy, const std::string& id);

bool is_delete_protected(const snapshot& records, const record_key& of);

/// The kind of the operation of which the request is a part; empty if a client has sent it.
std::string parent_kind(const snapshot& records, const header& head);

/// The names and creation times of snapshots.
using snapshot_dates = std::set<std::pair<std::string, int64_t>>;
snapshot_dates dates_of_snapshots(const snapshot& records, const record_key& of);

/// What a refresh knows of its source, which may be on another server.
struct refresh_source {
  std::string id; // empty: its server has no IDs
  snapshot_dates snapshots;
  std::string uuid = {}; // volatile.uuid
};

/// fault::forbidden if the target is protected, and nothing proves that it is a copy of the source.
outcome<void> check_refresh_source(const snapshot& records, const record_key& target, const refresh_source& source);

} // namespace troupe
