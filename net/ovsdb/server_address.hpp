#pragma once

#include "messages/error.hpp"

#include <vector>

namespace troupe {

/// One OVSDB server, as Open vSwitch's tools name it: unix:PATH, tcp:HOST:PORT or ssl:HOST:PORT.
struct ovsdb_address {
  enum : uint8_t { unix_socket, tcp, tls } method = tcp;
  std::string host; // or the path
  uint16_t port = 0;
  std::string text; // for messages

  bool operator==(const ovsdb_address&) const = default;
};

/// A list that is separated by commas. An IPv6 address is in brackets.
outcome<std::vector<ovsdb_address>> parse_ovsdb_addresses(std::string_view list, uint16_t default_port);

/// All that is needed to reach a database.
struct ovsdb_endpoint {
  std::string database;
  std::vector<ovsdb_address> servers;
  std::string ca_certificate = {}, certificate = {}, key = {}; // PEM, for ssl:

  bool operator==(const ovsdb_endpoint&) const = default;
  /// "tcp:10.0.0.1:6641,tcp:10.0.0.2:6641"
  std::string text() const;
};

} // namespace troupe
