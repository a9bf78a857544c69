#include "net/ovsdb/rows.hpp"

#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string atom_text(const nlohmann::json& atom) {
  if (atom.is_array()) return atom.at(1).get<std::string>();
  return atom.is_string() ? atom.get<std::string>() : dump_json(atom);
}

ovsdb_value parse_ovsdb_value(const nlohmann::json& from) {
  ovsdb_value out;
  if (!from.is_array() || from.at(0) == "uuid") return std::vector{atom_text(from)};
  bool is_map = from.at(0) == "map";
  for (auto& item : from.at(1))
    out.entries.emplace(atom_text(is_map ? item.at(0) : item), is_map ? atom_text(item.at(1)) : "");
  return out;
}

bool is_default_scalar(const ovsdb_table& table, std::string_view column, const nlohmann::json& value) {
  if (value.is_string()) return value.get_ref<const std::string&>().empty() && has_word(table.texts, column);
  return (value == 0 && has_word(table.numbers, column)) || (value == false && has_word(table.flags, column));
}

nlohmann::json atom_json(const ovsdb_table& table, std::string_view column, const std::string& text) {
  if (has_word(table.references, column))
    return nlohmann::json::array({text.find('-') == text.npos ? "named-uuid" : "uuid", text});
  if (has_word(table.numbers, column) || has_word(table.number_sets, column) || has_word(table.number_maps, column))
    return parse_number<int64_t>(text).value_or(0);
  if (has_word(table.flags, column) || has_word(table.flag_sets, column)) return text == "true";
  return text;
}

} // namespace

ovsdb_value::ovsdb_value(std::string scalar) {
  if (!scalar.empty()) entries.emplace(std::move(scalar), "");
}

ovsdb_value::ovsdb_value(const std::vector<std::string>& set) {
  for (auto& item : set) entries.emplace(item, "");
}

const config_map& ovsdb_row::entries(std::string_view column) const {
  static const config_map none;
  auto found = columns.find(column);
  return found == columns.end() ? none : found->second.entries;
}

std::string ovsdb_row::text(std::string_view column) const {
  auto& all = entries(column);
  return all.empty() ? std::string{} : all.begin()->first;
}

int64_t ovsdb_row::number(std::string_view column) const { return parse_number<int64_t>(text(column)).value_or(0); }

std::vector<std::string_view> ovsdb_table::columns() const {
  std::vector<std::string_view> out;
  for (auto list : {texts, numbers, flags, text_sets, number_sets, flag_sets, references, maps})
    std::ranges::copy(split_nonempty(list, ' '), std::back_inserter(out));
  return out;
}

ovsdb_row parse_ovsdb_row(const ovsdb_table& table, const nlohmann::json& row) {
  ovsdb_row out;
  for (auto& [column, value] : row.items())
    if (!is_default_scalar(table, column, value))
      if (auto parsed = parse_ovsdb_value(value); !parsed.entries.empty())
        out.columns.emplace(column, std::move(parsed));
  return out;
}

nlohmann::json ovsdb_json(const ovsdb_table& table, std::string_view column, const ovsdb_value& value) {
  using nlohmann::json;
  if (has_word(table.texts, column) || has_word(table.numbers, column) || has_word(table.flags, column))
    return atom_json(table, column, value.entries.empty() ? "" : value.entries.begin()->first);
  bool is_map = has_word(table.maps, column);
  auto items = json::array();
  for (auto& [key, text] : value.entries)
    items.push_back(is_map ? json::array({key, atom_json(table, column, text)}) : atom_json(table, column, key));
  return json::array({is_map ? "map" : "set", std::move(items)});
}

} // namespace troupe
