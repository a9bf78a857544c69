#pragma once

#include "cli/http/server.hpp"

namespace troupe {

/// Asks for the passphrase, announces this server, and joins with the token that `cluster form` brings. `wish` and the
/// result are those of become_member.
outcome<std::string> join_when_picked(const server& daemon, nlohmann::json wish);

} // namespace troupe
