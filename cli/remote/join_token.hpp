#pragma once

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// What `config trust add --name NAME` prints for a client, or `cluster add NAME` for a server, opened.
struct join_token {
  std::string client_name, fingerprint;
  std::vector<std::string> addresses; // "10.0.0.5:8443"
  std::string server_name = {};       // empty in a client's token
};

/// Nothing if the text is no such token.
std::optional<join_token> read_join_token(std::string_view text);

/// What `lxc remote add` and `troupe` take, base64 of a JSON object, from the operation that a client's token is.
std::string token_text(const nlohmann::json& operation);

} // namespace troupe
