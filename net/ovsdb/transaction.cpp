#include "net/ovsdb/transaction.hpp"

#include "messages/config_key.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

json operation_on(const char* verb, const ovsdb_table& table, const std::string& uuid) {
  auto condition = json::array({"_uuid", "==", json::array({"uuid", uuid})});
  return {{"op", verb}, {"table", table.name}, {"where", json::array({condition})}};
}

config_map entries_missing_in(const config_map& other, const config_map& entries) {
  config_map out;
  std::ranges::set_difference(entries, other, std::inserter(out, out.end()));
  return out;
}

// An empty value removes its key.
void add_map_mutations(json& mutations, std::string_view column, const config_map& entries) {
  auto keys = json::array(), pairs = json::array();
  for (auto& [key, value] : entries) {
    keys.push_back(key);
    if (!value.empty()) pairs.push_back(json::array({key, value}));
  }
  if (!keys.empty()) mutations.push_back(json::array({column, "delete", json::array({"set", keys})}));
  if (!pairs.empty()) mutations.push_back(json::array({column, "insert", json::array({"map", pairs})}));
}

// The rows with one prefix.
struct row_comparison {
  std::map<std::string, std::string> uuids = {};     // by key; of a missing row, its name in the transaction
  std::map<std::string, const ovsdb_row*> kept = {}; // by key
  std::set<std::string> own = {};                    // the UUIDs of all that exist
  std::vector<json> operations = {};

  config_map resolved(const wanted_row& row, std::string_view column) const {
    if (!has_word(row.table->references, column)) return row.entries(column);
    config_map out;
    for (auto& [key, nothing] : row.entries(column)) out.emplace(uuids.at(key), "");
    return out;
  }

  void insert(const std::string& name, const wanted_row& row) {
    auto columns = json::object();
    for (auto& [column, value] : row.columns) columns[column] = ovsdb_json(*row.table, column, resolved(row, column));
    operations.push_back(
        {{"op", "insert"}, {"table", row.table->name}, {"uuid-name", name}, {"row", std::move(columns)}});
  }

  // A set of references may need at least one element, so the insertion comes first.
  void mutate_set(json& to, const ovsdb_table& table, std::string_view column, const config_map& has,
                  const config_map& wanted) const {
    auto stale = entries_missing_in(wanted, has);
    if (has_word(table.references, column))
      std::erase_if(stale, [&](auto& entry) { return !own.contains(entry.first); });
    for (auto& [verb, elements] : {std::pair{"insert", entries_missing_in(has, wanted)}, {"delete", stale}})
      if (!elements.empty()) to.push_back(json::array({column, verb, ovsdb_json(table, column, elements)}));
  }

  void correct(const std::string& uuid, const ovsdb_row& has, const wanted_row& row) {
    auto& table = *row.table;
    bool is_foreign = !row.foreign_uuid.empty();
    auto updates = json::object(), mutations = json::array();
    for (auto column : table.columns()) {
      bool refers = has_word(table.references, column);
      if (is_foreign && !refers) continue;
      auto targets = refers ? resolved(row, column) : config_map{};
      const auto& wanted = refers ? targets : row.entries(column);
      auto& present = has.entries(column);
      if (present == wanted) continue;
      bool has_several = present.size() > 1 || wanted.size() > 1;
      if (refers ? is_foreign || table.shares_maps || has_several : has_several && has_word(table.text_sets, column))
        mutate_set(mutations, table, column, present, wanted);
      else if (table.shares_maps && has_word(table.maps, column))
        add_map_mutations(mutations, column, entries_missing_in(present, wanted));
      else
        updates[std::string{column}] = ovsdb_json(table, column, wanted);
    }
    if (!updates.empty()) operations.emplace_back(operation_on("update", table, uuid))["row"] = std::move(updates);
    if (!mutations.empty())
      operations.emplace_back(operation_on("mutate", table, uuid))["mutations"] = std::move(mutations);
  }
};

} // namespace

std::string wanted_rows::add(const ovsdb_table& table, const std::string& name, ovsdb_row row) {
  auto key = prefix + name;
  if (has_word(table.texts, "name")) row.columns.try_emplace("name", key);
  row.columns["external_ids"].entries[ovsdb_key_name] = key;
  rows.try_emplace(key, wanted_row{std::move(row), &table});
  return key;
}

void wanted_rows::insert(const std::string& key, const std::string& column, const std::string& element) {
  rows.at(key).columns[column].entries.emplace(element, "");
}

size_t wanted_rows::digest() const {
  size_t out = 0;
  auto mix = [&](std::string_view text) { out = out * 1'000'003 + std::hash<std::string_view>{}(text); };
  for (auto& [key, row] : rows)
    for (auto& [column, value] : row.columns) {
      mix(column);
      for (auto& [element, text] : value.entries) {
        mix(element);
        mix(text);
      }
    }
  return out;
}

size_t ovsdb_transaction::reconcile(const ovsdb_replica& has, const wanted_rows& wanted) {
  row_comparison found;
  has.each_keyed(wanted.prefix, [&](const std::string& key, const ovsdb_replica::keyed_row& it) {
    found.own.insert(*it.uuid);
    auto row = wanted.rows.find(key);
    if (row != wanted.rows.end() && row->second.table == it.table && found.kept.emplace(key, it.row).second)
      found.uuids.emplace(key, *it.uuid);
    else
      found.operations.push_back(operation_on("delete", *it.table, *it.uuid));
  });
  for (auto& [key, row] : wanted.rows)
    if (!found.kept.contains(key)) found.uuids.emplace(key, "row" + std::to_string(named_rows_++));
  for (auto& [key, row] : wanted.rows) {
    if (!row.foreign_uuid.empty())
      found.correct(row.foreign_uuid, has.rows(row.table->name).at(row.foreign_uuid), row);
    else if (auto kept = found.kept.find(key); kept != found.kept.end())
      found.correct(found.uuids.at(key), *kept->second, row);
    else
      found.insert(found.uuids.at(key), row);
  }
  for (auto& operation : found.operations) add(dump_json(operation, {.on_bad_utf8 = bad_utf8::replace}));
  return found.operations.size();
}

void ovsdb_transaction::set_entries(const ovsdb_table& table, std::string_view column, const config_map& entries) {
  json operation{{"op", "mutate"}, {"table", table.name}, {"where", json::array()}, {"mutations", json::array()}};
  add_map_mutations(operation["mutations"], column, entries);
  add(dump_json(operation));
}

void ovsdb_transaction::increment(const ovsdb_table& table, std::string_view column) {
  auto mutations = json::array({json::array({column, "+=", 1})});
  add(dump_json(json{{"op", "mutate"}, {"table", table.name}, {"where", json::array()}, {"mutations", mutations}}));
}

void ovsdb_transaction::add(std::string_view operation) {
  operations_.append(operations_.empty() ? "" : ",").append(operation);
}

} // namespace troupe
