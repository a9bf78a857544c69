#pragma once

#include "actors/config/oidc_settings.hpp"
#include "gateway/http/http_server.hpp"

namespace troupe {

/// 401 with the reason, because the provider's settings are wrong more often than the user.
http_response not_authenticated(const std::string& why);
/// Adds the headers from which LXD's clients learn how to log in by OpenID Connect.
void tell_how_to_log_in(const responder& answer, const oidc_settings& settings);

} // namespace troupe
