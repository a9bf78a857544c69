#pragma once

#include "gateway/cluster/bus_call.hpp"
#include "tests/sim/daemon.hpp"

#include <deque>

namespace troupe::sim {

/// A TCP connection between two daemons. It delivers in order, and holds the data back during a partition.
class connection : public std::enable_shared_from_this<connection> {
public:
  enum side : uint8_t { client, server };
  static std::shared_ptr<connection> open(daemon& from, daemon& to);

  daemon& at(side which) const { return *ends_[which].owner; }
  /// Runs `arrival` in the daemon at that side.
  void send(side to, std::function<void()> arrival);
  /// `then` runs at that side some time after the other daemon has crashed.
  void on_reset(side which, std::function<void()> then) { ends_[which].reset = std::move(then); }
  /// The same now, for all connections of that daemon.
  static void reset_all(const daemon& crashed);
  /// Forgets the functions of `on_reset`.
  void close();

private:
  struct end {
    daemon* owner;
    std::deque<std::function<void()>> incoming = {};
    std::function<void()> reset = {};
  };
  connection(daemon& from, daemon& to) : ends_{{&from}, {&to}} {}
  void deliver(side to, duration delay);

  end ends_[2];
};

duration network_latency();
/// A daemon that listens, and has that certificate as a member or for its clients; nullptr: there is none.
daemon* server_with(const std::string& fingerprint);
/// In place of gateway/bus/member_caller.hpp.
void send_bus_call(daemon& from, const bus_call_ptr& call);

/// The two cannot reach each other, until `reconnect` has been called as often.
void disconnect(const host& one, const host& other);
void reconnect(const host& one, const host& other);
/// Also false if one of them has crashed.
bool are_connected(const process& one, const process& other);

} // namespace troupe::sim
