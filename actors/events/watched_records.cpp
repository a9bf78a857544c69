#include "actors/events/watched_records.hpp"

#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/resource_tables.hpp"
#include "actors/records/versioned_ids.hpp"

namespace troupe {
namespace {

std::vector<std::string> watched_keys(const snapshot& records, table where) {
  if (where == table::operations) return running_operations(records);
  if (where == table::config) return {"server"};
  if (where == table::cloud) return {"spec"};
  if (where != table::reports) return keys_of(records, where);
  std::vector<std::string> out;
  for (const auto& member : all_members(records))
    std::ranges::move(keys_of(records, where, report_key(member.location(), table::warnings, "")),
                      std::back_inserter(out));
  return out;
}

} // namespace

void note_watched(std::set<record_key>& into, const write& one) {
  // A member's name and state show in all that it has.
  if (one.where == table::members || (one.where == table::resource_ids && one.key == ids_state_key))
    return into.merge(all_watched());
  if (one.where == table::projects) into.insert({{table::trash, ""}, {table::networks, ""}, {table::pools, ""}});
  if ((one.where == table::meta || one.where == table::counters) && one.key.starts_with("image-used/"))
    into.emplace(table::images, one.key.substr(one.key.find('/') + 1));
  if (one.where == table::config || one.where == table::member_config) into.emplace(table::config, "");
  if (one.where == table::cloud) into.emplace(table::cloud, "");
  if (one.where == table::statuses) into.emplace(table::instances, one.key);
  if (one.where == table::reports && is_report_of(one.key, table::statuses))
    into.emplace(table::instances, one.key.substr(one.key.find('/', one.key.find('/') + 1) + 1));
  if (resource_table_of(one.where) != nullptr || one.where == table::warnings || one.where == table::trash ||
      one.where == table::operations || (one.where == table::reports && is_report_of(one.key, table::warnings)))
    into.emplace(one.where, one.key);
}

std::set<record_key> all_watched() {
  std::set<record_key> out{{table::warnings, ""},   {table::reports, ""}, {table::trash, ""},
                           {table::operations, ""}, {table::config, ""},  {table::cloud, ""}};
  for (const auto& row : resource_tables()) out.emplace(row.where, "");
  return out;
}

std::set<record_key> with_tables_listed(const snapshot& records, std::set<record_key> which) {
  for (const auto& whole : all_watched())
    if (which.erase(whole) > 0)
      for (auto& key : watched_keys(records, whole.first)) which.emplace(whole.first, std::move(key));
  return which;
}

} // namespace troupe
