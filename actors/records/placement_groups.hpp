#pragma once

#include "actors/records/records.hpp"
#include "persist/tables.hpp"

namespace troupe {

inline table placement_groups_table() {
  static const table found = *table_named("placement_groups");
  return found;
}

/// The key of the placement group that the config of an instance or a profile in that project names, or empty.
inline std::string placement_group_key(std::string_view project, const config_map& config) {
  auto name = get(config, "placement.group");
  return name.empty() ? std::string{} : in_project(project, name);
}

/// A write without effect. It exempts its batch from the placement rules and the overcommit ratios.
inline write placement_waiver() { return erase(table::counters, "placement/waiver"); }

/// `key` may come from a request that is not validated yet.
inline std::optional<std::string_view> find_placement_group(const snapshot& records, const std::string& key) {
  constexpr size_t key_max = 511;
  return key.size() > key_max ? std::nullopt : records.get(placement_groups_table(), key);
}

} // namespace troupe
