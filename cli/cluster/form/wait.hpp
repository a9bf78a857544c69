#pragma once

#include "cli/http/server.hpp"

#include <chrono>
#include <optional>

namespace troupe {

/// Where `cloud join` waits, so that it can be reached without multicast.
inline constexpr const char* cloud_join_port = "9443";

struct wait_options {
  std::string selector = "troupe cluster form"; // the command on the other server
  std::string port = "0";
  std::string key = {}; // empty: the user is asked for the passphrase
  std::optional<std::chrono::steady_clock::time_point> until = {};
};

/// Waits until another server selects this one and hands over a token, and then joins. `wish`: see become_member.
outcome<std::string> join_when_picked(const server& daemon, nlohmann::json wish, const wait_options& options = {});

} // namespace troupe
