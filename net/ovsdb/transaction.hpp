#pragma once

#include "net/ovsdb/replica.hpp"

namespace troupe {

/// A row as it should be. Its references are the keys of other wanted rows.
struct wanted_row : ovsdb_row {
  const ovsdb_table* table = nullptr;
  std::string foreign_uuid = {}; // of a row that is not ours. Only its references to our rows are maintained
};

/// All rows whose keys start with one prefix.
struct wanted_rows {
  std::string prefix;
  std::map<std::string, wanted_row> rows = {}; // by key

  /// Adds the row PREFIX + `name`, unless it exists, and returns its key. A table with the column `name` gets the key
  /// there, unless `row` sets it.
  std::string add(const ovsdb_table& table, const std::string& name, ovsdb_row row = {});
  /// Adds an element to a set of a row that was added.
  void insert(const std::string& key, const std::string& column, const std::string& element);
  /// Changes with any of the rows.
  size_t digest() const;
};

/// The operations that turn what a replica has into what is wanted.
class ovsdb_transaction {
public:
  /// Inserts missing rows, corrects those that differ, and deletes duplicates and all others with the prefix.
  /// References to foreign rows stay. Returns the number of rows that change.
  size_t reconcile(const ovsdb_replica& has, const wanted_rows& wanted);
  /// Sets keys of a map in all rows of the table. An empty value removes its key.
  void set_entries(const ovsdb_table& table, std::string_view column, const config_map& entries);
  /// In all rows of the table.
  void increment(const ovsdb_table& table, std::string_view column);
  /// For ovsdb_client::transact. Empty: nothing differs.
  const std::string& operations() const { return operations_; }

private:
  void add(std::string_view operation);

  std::string operations_;
  size_t named_rows_ = 0;
};

} // namespace troupe
