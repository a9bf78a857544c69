#pragma once

#include "cli/http/connection.hpp"
#include "messages/unique_fd.hpp"

#include <optional>
#include <vector>

namespace troupe {

struct loopback_port {
  std::string number;
  std::vector<unique_fd> sockets;
};

/// Listens at 127.0.0.1 and, where the host has it, at ::1: browsers try that first for a name below localhost, and
/// would bring link and cookie to another user who listens there. `address`: one of them, with a port; or empty.
outcome<loopback_port> listen_on_loopback(const std::string& address);

/// Of a socket that was accepted there.
std::unique_ptr<connection> connection_of_browser(unique_fd socket);

/// Whose the other end is, of a socket that was accepted at 127.0.0.1.
std::optional<uid_t> owner_of_peer(int socket);

} // namespace troupe
