#pragma once

#include "messages/error.hpp"
#include "net/netlink.hpp"

#include <set>

namespace troupe {

/// Reports in which network namespaces addresses have changed, through one socket on the host. A socket inside a
/// container would keep its namespace, and so its NICs, alive after its end.
class address_monitor {
public:
  static outcome<address_monitor> open();
  int fd() const;

  struct changes {
    std::set<int> namespaces;
    bool lost = false; // any may have changed
  };
  /// Reads a bounded number of messages, and does not block.
  changes read();

private:
  netlink::socket_ptr socket_;
};

/// The number by which the host knows the network namespace of that process. It is assigned if there is none.
outcome<int> namespace_id_of(pid_t process);

} // namespace troupe
