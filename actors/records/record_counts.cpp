#include "actors/records/record_counts.hpp"

#include "actors/records/mention_index.hpp"
#include "actors/records/resource_tables.hpp"

namespace troupe {
namespace {

std::string record_count_key(std::string_view project) { return 'n' + index_part(project); }
std::string record_bytes_key(std::string_view project) { return 'b' + index_part(project); }

} // namespace

bool is_counted(table where) {
  const auto* kind = resource_table_of(where);
  return kind != nullptr && kind->home;
}

std::vector<index_entry> count_entries(table where, std::string_view key, std::string_view bytes) {
  if (!is_counted(where)) return {};
  auto project = key.substr(0, key.find('/'));
  return {{record_count_key(project)}, {record_bytes_key(project), bytes.size()}};
}

record_usage count_records(const snapshot& records, std::string_view project) {
  return {static_cast<int64_t>(index_sum(records, record_count_key(project))),
          static_cast<int64_t>(index_sum(records, record_bytes_key(project)))};
}

} // namespace troupe
