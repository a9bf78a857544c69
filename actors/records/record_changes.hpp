#pragma once

#include "actors/records/resource_tables.hpp"

namespace troupe {

/// What a batch does to one resource. The bytes belong to the read view and the batch.
struct record_change {
  table where;
  std::string from, to; // its key before and after; empty: it does not exist then
  std::string_view before = {}, after = {};

  /// Where it is afterwards, unless it is deleted.
  resource_address address() const { return to.empty() ? former_address() : address_of_record({where, to}, after); }
  resource_address former_address() const { return address_of_record({where, from}, before); }
};

bool writes_resources(const batch& what);
/// Without the writes that change nothing. Snapshots and backups follow the rename of their parent.
std::vector<record_change> record_changes(const snapshot& records, const batch& what);

} // namespace troupe
