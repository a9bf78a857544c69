#pragma once

#include "actors/messaging/warnings.hpp"
#include "net/ovsdb/transaction.hpp"

namespace troupe {

/// An OVSDB client within an actor, with the replica of its database. It raises a warning while it has no connection.
class ovsdb_session : public std::enable_shared_from_this<ovsdb_session> {
public:
  /// Called after each event. `keys`: those of the rows that have changed. `is_new`: the replica was replaced.
  using observer = std::function<void(const std::set<std::string>& keys, bool is_new)>;

  /// `title`: "OVN's northbound database"
  ovsdb_session(services& with, caf::event_based_actor* self, const char* title, const warning_kind& warning,
                observer changed)
      : with_{with}, self_{self}, title_{title}, warning_{warning}, changed_{std::move(changed)} {}

  /// Connects again only if an argument differs from the last call's.
  void open(const outcome<ovsdb_endpoint>& endpoint, ovsdb_schema schema);
  void close();

  bool is_connected() const { return is_connected_; }
  /// Why it is not connected, with the addresses.
  error problem() const;
  std::string address() const { return endpoint_.text(); }
  /// The last known rows.
  const ovsdb_replica& replica() const { return replica_; }
  /// `then` runs in the actor, after the replica has got the change.
  void transact(const ovsdb_transaction& change, std::function<void(const outcome<void>&)> then);

private:
  void stop_client();
  void handle(ovsdb_event event);

  services& with_;
  caf::event_based_actor* self_;
  const char* title_;
  warning_kind warning_;
  observer changed_;

  std::shared_ptr<ovsdb_client> client_;
  uint64_t generation_ = 0; // of the client
  ovsdb_endpoint endpoint_;
  const ovsdb_table* schema_ = nullptr;
  ovsdb_replica replica_;
  bool is_connected_ = false;
  std::chrono::steady_clock::time_point lost_at_;
  std::string problem_, warned_;
};

} // namespace troupe
