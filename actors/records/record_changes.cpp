#include "actors/records/record_changes.hpp"

#include "messages/volume_snapshot.capnp.h"

#include <map>
#include <set>

namespace troupe {
namespace {

std::string key_before(const batch& what, const record_key& of) {
  auto parent = resource_table_of(of.first)->parent;
  for (const auto& one : what.renames) {
    if (one.where == of.first && one.to == of.second) return one.from;
    if (one.where == parent && of.second.starts_with(one.to + '/')) return one.from + of.second.substr(one.to.size());
  }
  return of.second;
}

// A refresh replaces a snapshot by another one of the same name.
bool is_other_snapshot(table where, std::string_view before, std::string_view after) {
  auto taken_at = [&](std::string_view bytes) {
    auto read = [](auto record) { return record.getCreatedAt(); };
    return where == table::snapshots ? message<schema::SnapshotSpec>::from_bytes(bytes).read(read)
                                     : message<schema::VolumeSnapshotSpec>::from_bytes(bytes).read(read);
  };
  return (where == table::snapshots || where == table::volume_snapshots) && taken_at(before) != taken_at(after);
}

} // namespace

bool writes_resources(const batch& what) {
  return std::ranges::any_of(what.writes, [](const write& one) { return resource_table_of(one.where) != nullptr; });
}

std::vector<record_change> record_changes(const snapshot& records, const batch& what) {
  std::map<record_key, const write*> last;
  for (const auto& one : what.writes)
    if (resource_table_of(one.where) != nullptr) last[{one.where, one.key}] = &one;
  std::vector<record_change> out;
  std::set<record_key> continued;
  for (const auto& [place, one] : last) {
    if (!one->value) continue;
    auto from = key_before(what, place);
    auto before = records.get(one->where, from);
    if (!before || is_other_snapshot(one->where, *before, *one->value)) from.clear();
    continued.emplace(one->where, from);
    if (from != one->key || before != one->value)
      out.push_back({one->where, from, one->key, before.value_or(""), *one->value});
  }
  for (const auto& [place, one] : last)
    if (auto before = continued.contains(place) ? std::nullopt : records.get(one->where, one->key))
      out.push_back({one->where, one->key, "", *before});
  return out;
}

} // namespace troupe
