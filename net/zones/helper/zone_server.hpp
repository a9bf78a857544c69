#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"
#include "net/zones/helper/served_zones.hpp"

#include <chrono>
#include <list>
#include <poll.h>

namespace troupe::dns {

/// Serves zones on UDP and TCP with one thread, and notifies their peers of new serials.
class zone_server {
public:
  /// The address need not exist yet. An IPv6 wildcard covers IPv4 too.
  outcome<void> listen(const cidr& address, uint16_t port);
  void replace_zones(zone_map zones);
  /// Returns when `interrupt` is readable.
  void run(int interrupt);

private:
  using clock = std::chrono::steady_clock;
  struct listener {
    cidr address;
    unique_fd udp, tcp;
  };
  struct connection {
    unique_fd socket;
    cidr client;
    clock::time_point deadline;
    std::string received = {}, unsent = {};
  };
  struct notification {
    std::string zone;
    peer to;
    uint16_t id;
    int attempts = 0;
    clock::time_point due = {};
  };

  void serve_datagram(int socket);
  void accept_connection(int socket);
  bool serve_connection(connection& it);
  void send_notifications();
  int milliseconds_to_wait() const;

  zone_map zones_;
  std::vector<listener> listeners_;
  std::list<connection> connections_;
  std::vector<notification> notifications_;
};

} // namespace troupe::dns
