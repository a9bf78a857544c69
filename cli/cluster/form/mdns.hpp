#pragma once

#include "cli/web/address.hpp"
#include "messages/error.hpp"

#include <chrono>
#include <memory>
#include <optional>

namespace troupe {

class interrupt;

/// Announces and finds servers that wait for a cluster, by DNS-SD over multicast DNS. It needs no daemon and works
/// beside one. Anybody on the network can announce anything, so a finding is only a place to ask.
class mdns {
public:
  /// `stop` must outlive it.
  static outcome<mdns> open(const interrupt& stop);

  /// Announces a socket until this object ends. `id` is a label that no other host on the network has.
  outcome<void> announce(const std::string& id, const host_and_port& bound);
  outcome<void> browse();

  /// Answers and asks until `fd` (-1: none) can be read, servers are found, or the time is up. Returns these
  /// servers, each address once.
  outcome<std::vector<host_and_port>> wait(int fd, std::optional<std::chrono::steady_clock::time_point> until = {});

  struct state;

private:
  explicit mdns(std::shared_ptr<state> opened) : state_{std::move(opened)} {}

  std::shared_ptr<state> state_;
};

} // namespace troupe
