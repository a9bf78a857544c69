#pragma once

#include "messages/config_map.hpp"

#include <nlohmann/json_fwd.hpp>
#include <span>

namespace troupe {

// The data model of OVSDB (RFC 7047), reduced to text.

/// The value of a column. A scalar is a set with one element, or none if it has its default. Numbers, booleans and
/// UUIDs are text.
struct ovsdb_value {
  config_map entries; // the elements of a set have empty values

  ovsdb_value() = default;
  ovsdb_value(std::string scalar);
  ovsdb_value(const char* scalar) : ovsdb_value{std::string{scalar}} {}
  ovsdb_value(const std::vector<std::string>& set);
  ovsdb_value(config_map map) : entries{std::move(map)} {}

  bool operator==(const ovsdb_value&) const = default;
};

/// A missing column has its default.
struct ovsdb_row {
  std::map<std::string, ovsdb_value, std::less<>> columns;

  const config_map& entries(std::string_view column) const;
  /// The scalar, or the first element of the set.
  std::string text(std::string_view column) const;
  int64_t number(std::string_view column) const;
  std::string at(std::string_view column, std::string_view key) const { return std::string{get(entries(column), key)}; }
};

/// The columns that we use of one table, by type. Their names are separated by spaces.
struct ovsdb_table {
  std::string_view name;
  std::string_view texts = {}, numbers = {}, flags = {};
  std::string_view text_sets = {}, number_sets = {}, flag_sets = {}; // also optional values
  std::string_view references = {}, maps = {};
  bool shares_maps = false;          // other programs add keys to the maps of our rows
  std::string_view number_maps = {}; // those of `maps` whose values are numbers

  std::vector<std::string_view> columns() const;
};
using ovsdb_schema = std::span<const ovsdb_table>;

/// Throws nlohmann::json::exception if the server has sent something else than a row.
ovsdb_row parse_ovsdb_row(const ovsdb_table& table, const nlohmann::json& row);
/// A reference that is no UUID names a row of the same transaction.
nlohmann::json ovsdb_json(const ovsdb_table& table, std::string_view column, const ovsdb_value& value);

} // namespace troupe
