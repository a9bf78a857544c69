#pragma once

#include "net/ovsdb/rows.hpp"
#include "net/ovsdb/server_address.hpp"

#include <functional>
#include <memory>
#include <optional>

namespace troupe {

struct ovsdb_change {
  const ovsdb_table* table;
  std::string uuid;
  std::optional<ovsdb_row> row; // nullopt: it was deleted
};

/// What has happened on a client's connection.
struct ovsdb_event {
  enum : uint8_t { connected, changed, disconnected } what;
  std::vector<ovsdb_change> changes = {}; // connected: all rows
  std::string problem = {};               // disconnected: each server that was tried, with the reason
};

/// A persistent connection to one database, which monitors the tables of a schema. It reconnects by itself. Of a
/// clustered database it uses the leader, or any server with a quorum if the leader is not in the list.
///
/// It has its own thread, because parsing a large database would stall an event loop. All callbacks run there.
class ovsdb_client {
public:
  using listener = std::function<void(ovsdb_event)>;
  using when_done = std::function<void(const outcome<void>&)>;

  /// `schema` must have static storage.
  ovsdb_client(ovsdb_endpoint endpoint, ovsdb_schema schema, listener notify);
  /// Joins the thread, which may wait for a DNS lookup.
  ~ovsdb_client();

  /// `operations`: JSON objects, separated by commas. The transaction's changes are reported before `then` runs.
  /// fault::unavailable: there is no connection, or it was lost, and the outcome is unknown.
  void transact(std::string operations, when_done then);

private:
  class worker;
  std::unique_ptr<worker> worker_;
};

struct ovsdb_query {
  const ovsdb_table& table;
  std::string column = {}, value = {}; // of text; no column: all rows
};
using ovsdb_rows = std::map<std::string, ovsdb_row>; // by UUID

/// Reads rows over a connection of its own, for diagnoses. Blocks for up to two seconds per server.
outcome<std::vector<ovsdb_rows>> ovsdb_select(const ovsdb_endpoint& endpoint,
                                              std::initializer_list<ovsdb_query> queries);

} // namespace troupe
