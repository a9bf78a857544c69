#include "net/ovsdb/replica.hpp"

#include <algorithm>

namespace troupe {
namespace {

std::string key_of_row(const ovsdb_row& row) {
  auto key = row.at("external_ids", ovsdb_key_name);
  return key.empty() ? row.text("name") + row.text("logical_port") : key;
}

} // namespace

std::set<std::string> ovsdb_replica::apply(std::vector<ovsdb_change> changes) {
  std::set<std::string> keys;
  for (auto& change : changes) {
    auto& table = tables_[change.table->name];
    if (auto old = table.find(change.uuid); old != table.end()) {
      auto [first, last] = keyed_.equal_range(*keys.insert(key_of_row(old->second)).first);
      auto entry = std::find_if(first, last, [&](auto& one) { return one.second.row == &old->second; });
      if (entry != last) keyed_.erase(entry);
      table.erase(old);
    }
    if (!change.row) continue;
    auto& [uuid, row] = *table.emplace(std::move(change.uuid), std::move(*change.row)).first;
    if (auto& key = *keys.insert(key_of_row(row)).first; !key.empty())
      keyed_.emplace(key, keyed_row{change.table, &uuid, &row});
  }
  keys.erase("");
  return keys;
}

const ovsdb_rows& ovsdb_replica::rows(std::string_view table) const {
  static const ovsdb_rows none;
  auto found = tables_.find(table);
  return found == tables_.end() ? none : found->second;
}

const ovsdb_row& ovsdb_replica::only_row(std::string_view table) const {
  static const ovsdb_row none;
  return rows(table).empty() ? none : rows(table).begin()->second;
}

const ovsdb_row* ovsdb_replica::find(std::string_view table, const std::string& key) const {
  auto [first, last] = keyed_.equal_range(key);
  auto found = std::find_if(first, last, [&](auto& one) { return one.second.table->name == table; });
  return found == last ? nullptr : found->second.row;
}

void ovsdb_replica::each_keyed(const std::string& prefix,
                               const std::function<void(const std::string&, const keyed_row&)>& visit) const {
  for (auto at = keyed_.lower_bound(prefix); at != keyed_.end() && at->first.starts_with(prefix); ++at)
    visit(at->first, at->second);
}

} // namespace troupe
