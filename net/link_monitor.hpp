#pragma once

#include "net/netlink.hpp"

#include <map>
#include <vector>

namespace troupe {

enum link_event_kind : uint8_t {
  link_changed = 1,  // it appeared or disappeared, or has another name, bridge, MTU, MAC address or state
  route_removed = 2, // it lost an address, a route, a permanent neighbor or forwarding
  port_added = 4,    // to this bridge
  carrier_changed = 8,
};

struct link_event {
  std::string link;
  link_event_kind kind;
  std::string port = {};
};

/// Reports changes of the host's interfaces by their names. A rename is reported under both.
class link_monitor {
public:
  struct changes {
    std::vector<link_event> events;
    bool lost = false; // any interface may have changed
  };

  static outcome<link_monitor> open();
  int descriptor() const { return nl_socket_get_fd(socket_.get()); }
  /// All that is waiting. Does not block.
  changes read();

private:
  struct link_state {
    std::string name, hwaddr;
    uint32_t master = 0, mtu = 0;
    bool up = false, carrier = false;
    bool operator==(const link_state&) const = default;
  };
  outcome<void> read_all_links();
  void read_link(nlmsghdr* message, std::vector<link_event>& out);

  netlink::socket_ptr socket_;
  std::map<int, link_state> links_; // by index
};

} // namespace troupe
