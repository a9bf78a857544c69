#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe {

/// Where a command works that names no thing on a server: at its argument REMOTE, else at the default remote.
outcome<remote> chosen_server(const invocation& call);

/// The same, asked at once: `server::get` and `server::change`.
outcome<nlohmann::json> get_there(const invocation& call, const std::string& target);
outcome<void> change_there(const invocation& call, const std::string& method, const std::string& target,
                           const nlohmann::json& body);

} // namespace troupe
