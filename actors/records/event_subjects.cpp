#include "actors/records/event_subjects.hpp"

#include "messages/resource_kinds.hpp"

#include <algorithm>

namespace troupe {

std::string event_kind_of(table where) {
  auto type = resource_table_of(where)->type;
  if (const auto* kind = find_resource_kind(type)) return kind->event_prefix();
  std::ranges::replace(type, '_', '-');
  return type;
}

std::string event_entity_of(const record_key& of) {
  const auto& row = *resource_table_of(of.first);
  auto names = row.home ? of.second.substr(of.second.find('/') + 1) : of.second;
  return row.home == feature::volumes ? names.insert(names.find('/'), "/custom") : names;
}

} // namespace troupe
