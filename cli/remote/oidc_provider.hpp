#pragma once

#include "cli/http/http_client.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// How to log in, as a server says it in the X-LXD-OIDC-* headers of a response with status 401.
struct login_hints {
  std::string issuer, client, audience = {}, scopes = {};
};
login_hints login_hints_of(const http_reply& refusal);

/// The device flow of RFC 8628: prints a URL and a code, and waits until the user has confirmed them in a browser.
/// Returns the token response.
outcome<nlohmann::json> log_in_by_device_flow(const login_hints& at, const interrupt* stop);

outcome<nlohmann::json> refresh_tokens(const login_hints& at, const std::string& refresh_token, const interrupt* stop);

} // namespace troupe
