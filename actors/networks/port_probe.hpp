#pragma once

#include "net/cidr.hpp"
#include "runtime/loop.hpp"

#include <vector>

namespace troupe {

struct probed_port {
  uint8_t protocol = 0; // IPPROTO_TCP or IPPROTO_UDP
  cidr address;
  uint16_t port = 0;
};
enum class port_state : uint8_t { unknown, open, closed }; // unknown: the host could not send the probe

/// Checks all ports at once. A TCP port is open if it accepts a connection in time. A UDP port is open unless an empty
/// datagram causes an error. `then` runs on the loop's thread.
void probe_ports(loop& io, std::vector<probed_port> ports, std::chrono::milliseconds timeout,
                 std::function<void(std::vector<port_state>)> then);

} // namespace troupe
