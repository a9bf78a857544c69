#pragma once

#include "actors/records/resource_tables.hpp"

namespace troupe {

// How events and watches name a resource.

/// "storage-volume-snapshot". `where` is a table of resources.
std::string event_kind_of(table where);
/// With the names of its parents: "c1/snap0", "POOL/custom/NAME". Not for a cluster member, whose key is a number.
std::string event_entity_of(const record_key& of);
/// Projects and pools are in the project default.
inline std::string event_project_of(const resource_address& of) {
  return of.type == "project" || of.type == "storage_pool" ? "default" : of.project;
}

} // namespace troupe
