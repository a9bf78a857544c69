#pragma once

#include "gateway/bus/place.hpp"
#include "gateway/cluster/bus_call.hpp"

namespace troupe::on_bus {

/// Sends this member's typed requests. All calls to one member share one connection, which is closed when it has been
/// unused for a while. A call to this member itself needs no connection.
class member_caller {
public:
  /// `own`: a session without a peer.
  explicit member_caller(session_ptr own) : own_{std::move(own)} {}

  /// Ends when the call is answered, and never fails.
  kj::Promise<void> send(const bus_call_ptr& call);

private:
  struct connection;
  using connection_ptr = std::shared_ptr<connection>;

  kj::Promise<outcome<bus_call::result>> send_to_other(const bus_call& call);
  void keep_open(const connection_ptr& used);
  connection_ptr connection_to(member_id whom);
  kj::Promise<void> until_lost(member_id whom, kj::Duration pause);

  session_ptr own_;
  std::map<member_id, std::weak_ptr<connection>> connections_; // calls and idle timers own them
};

} // namespace troupe::on_bus
