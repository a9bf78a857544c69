#pragma once

#include "messages/error.hpp"
#include "net/packet.hpp"

#include <functional>

namespace troupe {

/// A connection that the kernel tracks, by its first packet.
struct tracked_flow {
  packet sent;
  packet delivered; // with the destination that NAT gave it
  uint32_t mark = 0;

  bool is_translated() const {
    return sent.destination != delivered.destination || sent.destination_port != delivered.destination_port;
  }
};

/// Deletes the flows that `is_stale` selects, so that the current rules decide about their next packets. Blocks.
outcome<void> forget_flows(const std::function<bool(const tracked_flow&)>& is_stale);

} // namespace troupe
