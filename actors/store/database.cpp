#include "actors/store/database.hpp"

#include "actors/projects/project_totals.hpp"
#include "actors/records/id_ranges.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/record_counts.hpp"
#include "actors/records/resource_tables.hpp"
#include "messages/release.hpp"

namespace troupe {
namespace {

// A damaged record must not fail a commit, or it could never be deleted.
std::vector<index_entry> entries_by_content(table where, std::string_view key, std::string_view bytes) try {
  auto out = use_entries(where, key, bytes);
  for (const auto& one : mentions_in(where, key, bytes)) out.push_back(mention_entry(where, key, one));
  if (where == table::instances) out.push_back(message<schema::InstanceSpec>::from_bytes(bytes).read(id_range_entry));
  return out;
} catch (const kj::Exception&) {
  return {mention_entry(where, key, damage_mention())};
}

std::vector<index_entry> entries_of_record(table where, std::string_view key, std::string_view bytes) {
  auto out = entries_by_content(where, key, bytes);
  std::ranges::move(count_entries(where, key, bytes), std::back_inserter(out));
  return out;
}

std::vector<table> indexed_tables() {
  auto out = mentioning_tables();
  for (const auto& row : resource_tables())
    if (row.home && std::ranges::count(out, row.where) == 0) out.push_back(row.where);
  return out;
}

} // namespace

// Each release derives the index anew, so its entries can change without a migration.
const index_definition& record_index() {
  static const index_definition index{release_version(), indexed_tables(), entries_of_record};
  return index;
}

outcome<std::unique_ptr<store>> open_database(const std::string& directory, const std::string& member,
                                              store_options options) {
  options.index = &record_index();
  return store::open(directory, member, options);
}

} // namespace troupe
