#pragma once

#include "cli/http/server.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// The LXD or Incus on this host, and how it is stopped and started. It is stored in the journal.
struct old_server {
  std::string title; // "LXD 5.0.2"
  std::string directory, socket;
  uint32_t group = 0; // of the socket
  int pid = 0;
  std::string started; // tells that process from a later one with its pid
  // One of these three says who runs it.
  bool is_snap = false;
  std::vector<std::string> units;                 // of systemd; the service is first
  std::string program, command_line, environment; // the last two in base64

  /// `directory`: its state directory; empty: the one usual place where a server answers.
  static outcome<old_server> find(const std::string& directory);
  server api() const { return server{endpoint{socket}}; }
  /// Shuts its instances, networks and pools down, and keeps it from starting again. Can be repeated.
  outcome<void> stop() const;
  /// Returns when it is ready. Can be repeated.
  outcome<void> start() const;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(old_server, title, directory, socket, group, pid, started, is_snap, units, program,
                                   command_line, environment)

/// Asks until the server answers that request; a daemon that starts sends no event.
outcome<void> await_answer(const server& daemon, const std::string& path, int seconds);

} // namespace troupe
