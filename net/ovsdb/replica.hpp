#pragma once

#include "net/ovsdb/client.hpp"

#include <set>

namespace troupe {

/// The entry of `external_ids` that identifies a row of ours. Every such key starts with the prefix of its owner.
inline constexpr char ovsdb_key_name[] = "troupe";

/// A copy of the monitored tables, with an index by key. A row without a key is found by its name or its logical port.
class ovsdb_replica {
public:
  struct keyed_row {
    const ovsdb_table* table;
    const std::string* uuid;
    const ovsdb_row* row;
  };

  /// Returns the keys that the changed rows have or had.
  std::set<std::string> apply(std::vector<ovsdb_change> changes);
  const ovsdb_rows& rows(std::string_view table) const;
  /// The only row of a table such as NB_Global; an empty row if there is none.
  const ovsdb_row& only_row(std::string_view table) const;
  /// Null: there is none.
  const ovsdb_row* find(std::string_view table, const std::string& key) const;
  void each_keyed(const std::string& prefix,
                  const std::function<void(const std::string& key, const keyed_row&)>& visit) const;

private:
  std::map<std::string_view, ovsdb_rows> tables_;
  std::multimap<std::string, keyed_row> keyed_;
};

} // namespace troupe
