#pragma once

#include "net/netlink.hpp"
#include "net/packet.hpp"

#include <vector>

namespace troupe {

/// Receives the packets that rules with `log group N` match (nflog).
class packet_log {
public:
  struct entry {
    std::string prefix; // of the rule
    packet matched;
  };

  /// Binds a free group. The same `owner` usually gets the same one.
  static outcome<packet_log> open(std::string_view owner);
  uint16_t group() const { return group_; }
  int descriptor() const { return nl_socket_get_fd(socket_.get()); }
  /// All that is waiting. Does not block.
  std::vector<entry> read();

private:
  netlink::socket_ptr socket_;
  uint16_t group_ = 0;
};

} // namespace troupe
